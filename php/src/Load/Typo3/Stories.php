<?php

declare(strict_types=1);

namespace RedisHa\Load\Typo3;

/** The pages that the editor changes, with the last edit of each that the backend has acknowledged. */
final class Stories
{
    public const COUNT = 20;
    private const FIRST_RECORD = 11;
    private const EDITOR = 'typo3-editor-1';

    /** @var array<int, int> the number of the edit, by story */
    private array $acknowledged = [];

    /**
     * @param string $folder the path above the pages
     * @param int $first the uid of the first text
     */
    public function __construct(
        public readonly string $prefix,
        private readonly string $folder = '',
        private readonly int $first = self::FIRST_RECORD,
    ) {
    }

    public function path(int $story): string
    {
        return "{$this->folder}/story-{$story}";
    }

    /** Return the uid of the page's text. */
    public function record(int $story): int
    {
        return $this->first + $story - 1;
    }

    /** Return the text of an edit. It is also the key of the edit in the history. */
    public function text(int $story, int $edit): string
    {
        return "{$this->prefix}:" . self::EDITOR . ":{$story}.{$edit}";
    }

    public function acknowledge(int $story, int $edit): void
    {
        $this->acknowledged[$story] = $edit;
    }

    /** Return the number of the last acknowledged edit; 0 if there is none. */
    public function acknowledged(int $story): int
    {
        return $this->acknowledged[$story] ?? 0;
    }

    /** Return whether a page shows a text from before an edit; by default the last acknowledged one. */
    public function isOutdated(int $story, string $html, ?int $edit = null): bool
    {
        $text = preg_quote(substr($this->text($story, 0), 0, -1), '/');
        $shown = preg_match("/{$text}(\d+)/", $html, $match) ? (int) $match[1] : 0;

        return $shown < ($edit ?? $this->acknowledged($story));
    }
}
