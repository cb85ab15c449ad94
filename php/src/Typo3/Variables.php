<?php

declare(strict_types=1);

namespace RedisHa\Typo3;

/**
 * The environment variables that a site's settings use. Containers and php-fpm pools have them, a shell does not.
 *
 * If variables are missing, the settings are read a second time with a number in place of each. An option
 * that contains such a number depends on the variable.
 */
final class Variables
{
    /** Folders with code of packages. */
    public const PACKAGES = '#/(vendor|typo3|typo3_src)/#';
    private const REDIS = '/redis|valkey|keydb/i';
    /** Words of code that changes caches, sessions or locks, or runs another file. */
    private const SETTINGS = '/^(TYPO3_CONF_VARS|apply|(require|include)(_once)?)$/';
    private const NAME = '/^[A-Z][A-Z0-9]*(_[A-Z0-9]+)*$/';
    /** Names of variables with a URL, of which settings use the parts. */
    private const URL = '/(^|_)(URL|URI|DSN)$/';
    /** Names in the code that read a variable without naming it. */
    private const IMPLIED = [
        'getContext' => 'TYPO3_CONTEXT',
        'Platformsh\ConfigReader\Config' => 'PLATFORM_RELATIONSHIPS',
    ];
    /** A variable of the printed settings. Only the steps that remove Redis set it. */
    private const REMOVAL_SWITCH = 'TYPO3_WITHOUT_REDIS';
    private const CONSTANT_FUNCTIONS = ['define', 'defined', 'constant'];
    private const OTHER_FILES = ['*.php', '*/*.php', '../*.php', '../*.yaml', '*.yaml'];
    private const MOST_BYTES = 1_000_000;
    /** The distance between two marks. Settings may add to a number, for example to count databases. */
    private const MARK_RANGE = 100;

    /** @param array<string, int> $marks the number that replaces each missing variable */
    private function __construct(private readonly array $marks)
    {
    }

    /**
     * Set environment variables.
     *
     * @param array<string, string> $values
     * @param array<string, int> $marks
     */
    public static function set(#[\SensitiveParameter] array $values, array $marks): self
    {
        foreach ($marks as $name => $mark) {
            $values[$name] ??= preg_match(self::URL, $name) ? "redis://$mark:$mark@$mark/$mark" : (string)$mark;
        }
        foreach ($values as $name => $value) {
            putenv("$name=$value");
            $_ENV[$name] = $_SERVER[$name] = $value;
        }
        return new self($marks);
    }

    /** Return whether this is the second reading, which connects to no server. */
    public function hasMarks(): bool
    {
        return $this->marks !== [];
    }

    /** @return list<string> the missing variables that a value depends on */
    public function usedIn(#[\SensitiveParameter] mixed $value): array
    {
        preg_match_all('/\d{10}/', (string)json_encode($value), $matches);
        $names = [];
        foreach ($this->marks as $name => $mark) {
            foreach ($matches[0] as $number) {
                if ((int)$number >= $mark && (int)$number < $mark + self::MARK_RANGE) {
                    $names[$name] = $name;
                }
            }
        }
        return array_values($names);
    }

    /**
     * Search the settings files.
     *
     * @return array{missing: list<string>, unrelated: list<string>, redis: bool, printed: bool} the variables that are
     *     not set, those of them that do not decide whether Redis is used, whether Redis is named, and whether the site
     *     has the settings that redis-ha prints
     */
    public function missing(Folder $folder): array
    {
        $words = $names = [];
        foreach (self::files($folder) as $path) {
            $text = (string)file_get_contents($path, length: self::MOST_BYTES);
            $isPhp = str_ends_with($path, '.php');
            [$words[$path], $names[$path]] = $isPhp ? self::parsePhp($text) : [[$text], self::placeholders($text)];
        }
        $allWords = array_merge(...array_values($words));
        $printed = array_filter($names, static fn(array $own): bool => in_array(self::REMOVAL_SWITCH, $own, true));
        // No condition of another file matters if the printed file has run, or if no file names it.
        $isSettled = static fn(string $path): bool => in_array($path, get_included_files(), true)
            || preg_grep('#(^|/)' . preg_quote(basename($path, '.php'), '#') . '(\.php)?$#', $allWords) === [];
        $deciding = array_filter($printed, $isSettled, ARRAY_FILTER_USE_KEY) ?: $names;
        return [
            'missing' => self::notSet($names),
            'unrelated' => array_values(array_diff(self::notSet($names), self::notSet($deciding))),
            'redis' => preg_grep(self::REDIS, $allWords) !== [],
            'printed' => $printed !== [] && !getenv(self::REMOVAL_SWITCH),
        ];
    }

    /** @return list<string> the files of extensions that may set Redis after the settings. Only TYPO3 can run them. */
    public static function unreadFiles(Folder $folder): array
    {
        $paths = [];
        foreach ($folder->extensionFiles() as $path) {
            [$words] = self::parsePhp((string)file_get_contents($path, length: self::MOST_BYTES));
            if (preg_grep(self::REDIS, $words) !== [] && preg_grep(self::SETTINGS, $words) !== []) {
                $paths[] = str_replace("$folder->root/", '', $path);
            }
        }
        return $paths;
    }

    /**
     * @param array<string, list<string>> $names the variables of each file
     * @return list<string>
     */
    private static function notSet(array $names): array
    {
        return array_values(array_filter(
            array_diff(array_unique(array_merge(...array_values($names))), [self::REMOVAL_SWITCH]),
            static fn(string $name): bool => getenv($name) === false && !isset($_ENV[$name]) && !isset($_SERVER[$name]),
        ));
    }

    /** @return list<string> the files that PHP has read, and others in the same folders */
    private static function files(Folder $folder): array
    {
        $included = array_filter(
            get_included_files(),
            static fn(string $path): bool => str_starts_with($path, $folder->root)
                && !preg_match(self::PACKAGES, substr($path, strlen($folder->root))),
        );
        $others = [];
        foreach (self::OTHER_FILES as $pattern) {
            array_push($others, ...(glob("$folder->system/$pattern") ?: []));
        }
        return array_unique(array_filter(array_map(realpath(...), [...$included, ...$others])));
    }

    /** @return array{list<string>, list<string>} the words of the code without comments, and the variables */
    private static function parsePhp(string $code): array
    {
        $tokens = array_values(array_filter(
            \PhpToken::tokenize($code),
            static fn(\PhpToken $token): bool => !$token->isIgnorable(),
        ));
        $words = $names = [];
        foreach ($tokens as $index => $token) {
            $word = trim($token->text, '\'"\\');
            $words[] = $word;
            if (isset(self::IMPLIED[$word])) {
                $names[] = self::IMPLIED[$word];
            } elseif ($token->is(T_CONSTANT_ENCAPSED_STRING)) {
                $isName = $index > 1 && self::readsVariable($tokens[$index - 2], $tokens[$index - 1])
                    && preg_match(self::NAME, $word);
                array_push($names, ...($isName ? [$word] : self::placeholders($word)));
            }
        }
        return [$words, $names];
    }

    /** Return whether the string after two tokens names a variable: `getenv('NAME')`, `$_ENV['NAME']`. */
    private static function readsVariable(\PhpToken $first, \PhpToken $second): bool
    {
        return match ($second->text) {
            '[' => in_array($first->text, ['$_ENV', '$_SERVER'], true),
            '(' => $first->is([T_STRING, T_VARIABLE, T_NAME_FULLY_QUALIFIED, T_NAME_QUALIFIED])
                && !in_array(ltrim($first->text, '\\'), self::CONSTANT_FUNCTIONS, true),
            default => false,
        };
    }

    /** @return list<string> the variables of placeholders such as `%env(NAME)%` */
    private static function placeholders(string $text): array
    {
        preg_match_all('/%env\((?:\w+:)*[\'"]?(\w+)[\'"]?\)%/', $text, $matches);
        return $matches[1];
    }
}
