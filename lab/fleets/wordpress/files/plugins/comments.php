<?php
/* Plugin Name: Comments. All visitors share one address, and there is no mail server. */
add_filter('wp_is_comment_flood', '__return_false', 99);
add_filter('pre_wp_mail', '__return_true');
