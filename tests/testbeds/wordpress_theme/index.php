<?php the_post(); ?>
<!doctype html>
<html>
<head>
<title><?= esc_html($post->theme_title) ?: wp_get_document_title() ?></title>
<META content='<?= esc_attr($post->theme_description ?: wp_trim_words($post->post_content)) ?>' NAME='Description'>
<meta property="og:title" content="<?= esc_attr($post->theme_card_title ?: $post->post_title) ?>">
<?php if ($post->theme_card_image) : ?><meta property="og:image" content="<?= esc_url($post->theme_card_image) ?>"><?php endif; ?>
<?php if ($post->theme_noindex) : ?><meta name="robots" content="noindex"><?php endif; ?>
<?php wp_head(); ?>
</head>
<body><h1><?php the_title(); ?></h1><?php the_content(); ?></body>
</html>
