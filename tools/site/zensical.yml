# stage.py fills in the variables. It reads the navigation and the sections of llms.txt from docs/README.md.
site_name: Psych for Go
site_description: A runtime for AI agents that use MCP servers, for many tenants in one process or a cluster.
site_url: $url
site_dir: html
nav: $nav
theme:
  font: false # web fonts would come from another host
  features: [content.code.copy, navigation.footer, navigation.sections, search.highlight]
  palette:
    - {media: "(prefers-color-scheme: light)", scheme: default}
    - {media: "(prefers-color-scheme: dark)", scheme: slate}
extra_css: [site.css]
extra_javascript: [table.js]
extra:
  polyfills: [iframe-worker.js]
validation: {invalid_links: true, invalid_link_anchors: true}
plugins:
  search: {}
  offline: {}
  llmstxt: {full_output: llms-full.txt, sections: $sections}
# Only what GitHub renders too, so that a page reads the same in both places.
markdown_extensions:
  - tables
  - sane_lists
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # GitHub's anchors
  - pymdownx.highlight
  - pymdownx.superfences
