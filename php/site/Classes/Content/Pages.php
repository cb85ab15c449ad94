<?php

declare(strict_types=1);

namespace RedisHa\Site\Content;

use Symfony\Component\Yaml\Yaml;

/** The pages of the site and their texts. The uids are fixed, because the clients of drills use them. */
final class Pages
{
    public const HOME = 1;
    public const MEMBERS = 3;
    public const VISITORS = 4;
    /** Story 1 has the next uid, both for its page and for its text. */
    private const STORIES = 10;
    private const PAGE = 1;
    private const FOLDER = 254;
    private const NO_HEADER = '100';
    private const WELCOME = 'These pages and your session are in Redis. <a href="t3://page?uid=6">Write a postcard</a> '
        . 'or <a href="t3://page?uid=3">log in</a>, kill the master with '
        . '<code>./inv failover --inventory site</code>, and read on.';
    private const NOTICE = 'No news today. Editors and drills change this text.';
    /** The admin owns all pages. Editors may change them. */
    private const PERMISSIONS = ['perms_userid' => 1, 'perms_user' => 31, 'perms_groupid' => 1, 'perms_group' => 31];
    private const TEMPLATE = "@import 'EXT:redis_ha_site/Configuration/TypoScript/%s.typoscript'";

    public function __construct(private readonly Rows $rows)
    {
    }

    /** Create missing pages and texts, and return their number. */
    public function create(): int
    {
        $folder = ['title' => 'Visitors', 'slug' => '/visitors', 'doktype' => self::FOLDER];
        $count = $this->page(self::VISITORS, $folder)
            + $this->text(self::HOME, 'A site that stays open', self::WELCOME)
            + $this->content(self::MEMBERS, 'felogin_login', 'Login', ['header_layout' => self::NO_HEADER])
            + $this->rows->create('sys_template', 1, [
                'pid' => self::HOME,
                'title' => 'redis-ha',
                'root' => 1,
                'clear' => 3,
                'constants' => sprintf(self::TEMPLATE, 'constants'),
                'config' => sprintf(self::TEMPLATE, 'setup'),
            ]);
        $content = Yaml::parseFile(__DIR__ . '/../../Resources/Private/pages.yaml');
        foreach ($content['menu'] as $uid => $fields) {
            $count += $this->page($uid, $fields);
        }
        $number = 0;
        foreach ($content['stories'] as $title => $abstract) {
            $uid = self::STORIES + ++$number;
            $count += $this->page($uid, ['title' => $title, 'abstract' => $abstract, 'slug' => "/story-$number"])
                + $this->text($uid, 'Notice board', self::NOTICE);
        }

        return $count;
    }

    /** @param array<string, mixed> $fields */
    private function page(int $uid, array $fields): int
    {
        $defaults = ['pid' => self::HOME, 'doktype' => self::PAGE, 'sorting' => $uid * 16];

        return $this->rows->create('pages', $uid, $fields + $defaults + self::PERMISSIONS);
    }

    private function text(int $uid, string $header, string $text): int
    {
        return $this->content($uid, 'text', $header, ['bodytext' => "<p>$text</p>"]);
    }

    /**
     * Create a content element with the same uid as its page.
     *
     * @param array<string, mixed> $fields
     */
    private function content(int $uid, string $type, string $header, array $fields = []): int
    {
        $row = ['pid' => $uid, 'CType' => $type, 'header' => $header, 'colPos' => 0, 'sorting' => 16];

        return $this->rows->create('tt_content', $uid, $row + $fields);
    }
}
