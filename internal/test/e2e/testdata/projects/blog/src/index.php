<?php
ini_set('display_errors', '0');
$db = new PDO('mysql:host=db;dbname=blog', 'blog', 'two words');
if (isset($_POST['title'])) {
    $db->prepare('REPLACE INTO posts VALUES (?)')->execute([$_POST['title']]);
}
echo "Blog v1\n";
foreach ($db->query('SELECT title FROM posts') as $post) {
    echo htmlspecialchars($post['title']), "\n";
}
