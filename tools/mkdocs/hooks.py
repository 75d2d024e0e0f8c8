# SPDX-License-Identifier: MIT
"""Hooks for MkDocs: the navigation follows docs/README.md, and the API references come from the libraries' sources."""

import os
import re
import subprocess
import sys
import tempfile
import textwrap
from pathlib import Path

from mkdocs.structure.files import File

TOP = Path(__file__).resolve().parents[2]

c_page_of = {}  # for each function of libregfast, the name of the manual page that describes it


def output(*command, **options):
    return subprocess.check_output(command, text=True, **options)


def c_page(path):
    """A manual page as HTML, with its headings in Markdown, so that the contents and the search list them."""
    html = output("mandoc", "-T", "html", "-O", "fragment", path).replace("\n<br/>\n", "\n")  # or code gets empty lines
    html = re.sub(r'(?s)<table class="(head|foot)">.*?</table>|</?(section|div)\b[^>]*>', "", html)
    return f"# {path.stem}\n" + re.sub(
        r"(?s)<h([12])\b.*?><a\b.*?>(.*?)</a></h\1>",
        lambda heading: f"\n\n#{'#' * int(heading[1])} {' '.join(heading[2].split())}\n\n",
        html,
    )


def c_pages():
    pages = {}
    with tempfile.TemporaryDirectory() as directory:
        output(sys.executable, "tools/api/pages", "", "client/c/regfast.h", "client/examples", directory, cwd=TOP)
        for path in sorted(Path(directory).iterdir()):
            alias = re.match(r"\.so man3/(\w+)", path.read_text())
            c_page_of[path.stem] = alias[1] if alias else path.stem
            if not alias:
                pages[path.stem] = c_page(path)
    return pages


def go_page(name, directory):
    """The output of go doc, which has each declaration at the margin and indents its comment by four spaces."""
    text = output("go", "doc", "-all", cwd=TOP / directory, env=os.environ | {"GOFLAGS": "-modcacherw"})
    overview, *sections = re.split(r"(?m)^(?:CONSTANTS|VARIABLES|FUNCTIONS|TYPES)\n", text)
    parts = [f"# Package {name}", re.sub(r"(?m)^# ", "## ", overview.partition("\n")[2])]
    for entry in re.split(r"(?m)^(?=(?:const|var|func|type) )", "".join(sections))[1:]:
        declaration, indent, comment = entry.partition("\n    ")
        if title := re.match(r"(?:type|func) (?:\((?:\w+ )?\*?(\w+).*?\) )?(\w+)", declaration):
            parts.append(
                f"### {title[1]}.{title[2]}"
                if title[1]
                else f"{'###' if title[2].startswith('New') else '##'} {title[2]}"
            )
        parts += [f"```go\n{declaration.strip()}\n```", textwrap.dedent(indent + comment)]
    return "\n\n".join(parts)


def manual_sections():
    """A section for each heading of the index, with the pages that it links to. Each page is listed once."""
    sections, listed = [], set()
    for section in reversed((TOP / "docs/README.md").read_text().split("\n## ")[1:]):  # guides also link to references
        pages = [page for page in dict.fromkeys(re.findall(r"\]\((\w[\w/-]*\.md)", section)) if page not in listed]
        listed.update(pages)
        sections.insert(0, {section.partition("\n")[0]: pages})
    return sections


def on_files(files, config):
    def add(name, text):
        files.append(file := File.generated(config, f"api/{name}.md", content=text))
        return file.src_uri

    apis = [
        {
            "Go": [
                add("go/regfast", go_page("regfast", "client/go")),
                add("go/regfastgrpc", go_page("regfastgrpc", "client/go/regfastgrpc")),
                add("go/regfasttest", go_page("regfasttest", "client/go/regfasttest")),
            ]
        },
        {"Python": add("python", "# The Python API\n\n::: regfast\n\n::: regfast.saving\n\n::: regfast.testing\n")},
        {"C": [add(f"c/{name}", text) for name, text in c_pages().items()]},
    ]
    files.append(File.generated(config, "api/style.css", abs_src_path=str(Path(__file__).with_name("style.css"))))
    notes = (TOP / "CHANGELOG.md").read_text().replace("](docs/", "](")
    files.append(File.generated(config, "CHANGELOG.md", content=notes))
    *for_users, for_contributors = manual_sections()
    config.nav = ["README.md", "CHANGELOG.md", *for_users, {"API reference": apis}, for_contributors]
    return files


def on_page_content(html, page, files, **_):
    """Turns references such as regfast_match(3) into links."""

    def link(reference):
        target = files.get_file_from_path(f"api/c/{c_page_of[reference[1]]}.md")
        return f'<a href="{target.url_relative_to(page.file)}">{reference[1]}(3)</a>'

    return re.sub(r"(?:<b>)?\b(regfast\w*)(?:</b>)?\(3\)", link, html)
