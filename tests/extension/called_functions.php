<?php

declare(strict_types=1);

// Prints each function that the given files call, one per line.
foreach (array_slice($argv, 1) as $path) {
    $tokens = PhpToken::tokenize((string) file_get_contents($path));
    $tokens = array_values(array_filter($tokens, static fn (PhpToken $token): bool => !$token->isIgnorable()));
    foreach ($tokens as $number => $token) {
        $isCall = $token->is([T_STRING, T_NAME_FULLY_QUALIFIED]) && ($tokens[$number + 1] ?? null)?->is('(');
        $others = [T_OBJECT_OPERATOR, T_NULLSAFE_OBJECT_OPERATOR, T_DOUBLE_COLON, T_FUNCTION, T_NEW];
        if ($isCall && !$tokens[$number - 1]->is($others)) {
            echo ltrim($token->text, '\\'), "\n";
        }
    }
}
