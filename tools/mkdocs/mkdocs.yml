# SPDX-License-Identifier: MIT
# The configuration of tools/site. hooks.py adds the navigation and the API references.
site_name: regfast
docs_dir: ../../docs
use_directory_urls: false # so that links also work without a web server
hooks: [hooks.py]
extra_css: [api/style.css]
theme:
  name: material
  font: false # the site loads nothing from other hosts
  features: [content.code.copy, navigation.footer, navigation.sections, search.highlight]
validation:
  omitted_files: warn
  unrecognized_links: warn
  anchors: warn
plugins:
  - search:
      separator: '[\s\-.,:;()\[\]*]+' # also within the names and declarations of the APIs
  - mkdocstrings:
      handlers:
        python:
          paths: [../../client/python]
          options:
            docstring_style: null
            filters: ["!^_"]
            inherited_members: true
            merge_init_into_class: true
            separate_signature: true
            show_if_no_docstring: true
            show_root_toc_entry: false
            show_signature_annotations: true
            show_source: false
markdown_extensions:
  - mdx_truly_sane_lists # nested lists are indented by two spaces
  - pymdownx.highlight
  - pymdownx.superfences:
      relaxed_headers: true # the blocks of the binary protocol have names
  - toc:
      permalink: true
      slugify: !!python/object/apply:pymdownx.slugs.slugify {kwds: {case: lower}} # the anchors of GitHub
