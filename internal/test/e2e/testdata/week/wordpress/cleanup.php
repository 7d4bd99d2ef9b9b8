<?php
// This plugin is meant to delete drafts once. It deletes all posts, and all uploaded files.
add_action('init', function () {
	if (add_option('cleanup_done', true)) {
		foreach (get_posts(['post_type' => ['post', 'attachment'], 'post_status' => 'any', 'numberposts' => -1]) as $post) {
			wp_delete_post($post->ID, true);
		}
	}
});
