<?php
if (getenv('FAULT') === 'hangs') sleep(3600);
if (getenv('FAULT') === 'errors') throw new RuntimeException('no such table');

switch (parse_url($_SERVER['REQUEST_URI'], PHP_URL_PATH)) {
    case '/':
        echo '<!doctype html><h1>release @RELEASE@</h1><script src="/main.js?v=@RELEASE@"></script>';
        break;
    case '/main.js':
        header('Content-Type: text/javascript');
        echo 'document.body.id = "loaded";';
        break;
    case '/order':
        sleep(5);
        echo 'ordered';
        break;
    case '/upload':
        echo strlen(file_get_contents('php://input'));
        break;
    default:
        http_response_code(404);
}
