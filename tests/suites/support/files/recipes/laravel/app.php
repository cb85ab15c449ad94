<?php

// A small application with a login, a cache and a queue.

declare(strict_types=1);

use Illuminate\Contracts;
use Illuminate\Foundation;
use Illuminate\Http\Request;
use Illuminate\Session\Middleware\StartSession;
use Illuminate\Support\Facades\Route;

require 'Illuminate/autoload.php';

final class RecordNumber implements Contracts\Queue\ShouldQueue
{
    public function __construct(private string $number)
    {
    }

    public function handle(): void
    {
        file_put_contents(base_path('jobs.log'), "{$this->number}\n", FILE_APPEND);
    }
}

$app = new Foundation\Application(__DIR__);
$app->singleton(Contracts\Http\Kernel::class, Foundation\Http\Kernel::class);
$app->singleton(Contracts\Console\Kernel::class, Foundation\Console\Kernel::class);
$app->singleton(Contracts\Debug\ExceptionHandler::class, Foundation\Exceptions\Handler::class);
$app->booted(function (): void {
    Route::middleware(StartSession::class)->group(function (): void {
        Route::get('login/{name}', fn (Request $request, string $name) => $request->session()->put('user', $name));
        Route::get('user', fn (Request $request) => $request->session()->get('user'));
    });
    Route::get('cached/{value}', fn (string $value) => cache()->remember('value', 3600, fn () => $value));
    Route::get('dispatch/{number}', fn (string $number) => app('queue')->push(new RecordNumber($number)));
});

return $app;
