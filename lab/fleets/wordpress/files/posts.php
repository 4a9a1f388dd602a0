<?php
$_SERVER['HTTP_HOST'] = '127.0.0.1';
require $argv[1] . '/wp-load.php';
$words = explode(' ', 'soil seed rain tomato bean frost compost bed spade hedge apple plum bee worm leaf root sun shade water mulch');
for ($n = 1; $n <= 50; $n++) {
    $text = '';
    for ($i = 0; $i < 300; $i++) $text .= $words[($n * 7 + $i * $i) % count($words)] . ' ';
    wp_insert_post(['import_id' => 100 + $n, 'post_name' => "note-$n", 'post_title' => "Note $n: " . $words[$n % count($words)], 'post_content' => $text, 'post_status' => 'publish', 'post_author' => 1]);
}
