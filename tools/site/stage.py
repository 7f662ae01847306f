"""Copies the manual into a directory from which Zensical builds the site.

The manual's links are relative paths in the repository. A target outside docs/ becomes a page under source/: for
example, ../../examples/command/main.go becomes source/examples/command/main.go.md, which shows that file.
"""

import json
import os
import posixpath
import re
import subprocess
import sys
from pathlib import Path
from string import Template

HERE = Path(__file__).parent
FENCE = re.compile(r"^( *)(`{3,})(\w*)[^\n`]*\n(.*?)^ *\2 *$", re.MULTILINE | re.DOTALL)
CODE_OR_LINK = re.compile(r"`[^`\n]*`|\]\(([^):#\s]+)(#[^)\s]*)?\)")
INDEX_ROW = re.compile(r"^\| \[([^]]+)\]\(([^)#]+)\) \| (.*) \|$", re.MULTILINE)
IMAGES = (".png", ".svg")
UNSEARCHED = "---\nsearch:\n  exclude: true\n---\n\n"
# Highlighting a larger file, such as openapi.yaml, takes seconds.
MAX_HIGHLIGHTED_CHARS = 30_000


class Site:
    """The files of the site, which are docs/ and everything that it links to, directly or not."""

    def __init__(self, out: Path) -> None:
        self.out = out
        # Ignored files stay out, such as the tokens that running an example creates.
        listed = subprocess.check_output(["git", "ls-files", "-z", "-co", "--exclude-standard"], text=True)
        self.files = {name for name in listed.split("\0") if Path(name).is_file()}
        self.sources = sorted(name for name in self.files if name.startswith("docs/"))
        self.errors: list[str] = []

    def stage(self) -> None:
        for source in self.sources:  # link appends to the list
            target = self.out / staged_name(source)
            target.parent.mkdir(parents=True, exist_ok=True)
            if source.endswith(IMAGES):
                target.write_bytes(Path(source).read_bytes())
            else:
                target.write_text(self.page(source), encoding="utf-8")

    def page(self, source: str) -> str:
        if source not in self.files:
            links = [f"- [`{name}`]({self.link(source, f'{source}/{name}')})\n" for name in self.children(source)]
            return f"{UNSEARCHED}# `{source}`\n\n{''.join(links)}"
        text = Path(source).read_text(encoding="utf-8")
        if source.endswith(".md"):
            # A search for a feature should find its page, not the release that added it.
            return (UNSEARCHED if source == "CHANGELOG.md" else "") + self.markdown(source, text)
        language = Path(source).suffix[1:] if len(text) <= MAX_HIGHLIGHTED_CHARS else "text"
        return f"{UNSEARCHED}# `{source}`\n\n``````{language}\n{text}\n``````\n"

    def markdown(self, source: str, text: str) -> str:
        """Rewrites a page's links, and removes the labels by which tests find code blocks, as in "sh rekey"."""

        def rewrite(match: re.Match[str]) -> str:
            if not match[1]:
                return match[0]
            target = posixpath.normpath(posixpath.join(posixpath.dirname(source), match[1]))
            return f"]({self.link(source, target)}{match[2] or ''})"

        parts, end = [], 0
        for block in FENCE.finditer(text):
            indent, fence, language, code = block.groups()
            parts += [CODE_OR_LINK.sub(rewrite, text[end : block.start()]), f"{indent}{fence}{language}\n{code}{indent}{fence}"]
            end = block.end()
        return "".join(parts) + CODE_OR_LINK.sub(rewrite, text[end:])

    def link(self, source: str, target: str) -> str:
        """Adds target to the site, and returns the link to it from source."""
        if f"{target}/README.md" in self.files:
            target += "/README.md"
        if target not in self.files and not self.children(target):
            self.errors.append(f"{source} links to {target}, which does not exist")
        elif target not in self.sources:
            self.sources.append(target)
        return posixpath.relpath(staged_name(target), posixpath.dirname(staged_name(source)) or ".")

    def children(self, directory: str) -> list[str]:
        return sorted({name[len(directory) + 1 :].split("/")[0] for name in self.files if name.startswith(directory + "/")})


def staged_name(source: str) -> str:
    name = source.removeprefix("docs/") if source.startswith("docs/") else "source/" + source
    return name if name.endswith((".md", *IMAGES)) else name + ".md"


def configuration() -> str:
    """Returns zensical.yml with one section for each table of docs/README.md, and one page for each row."""
    nav: list[object] = [{"Manual": "README.md"}]
    sections = {}
    for section in Path("docs/README.md").read_text(encoding="utf-8").split("\n## ")[1:]:
        heading = section.partition("\n")[0]
        rows = [(title, staged_name(posixpath.normpath("docs/" + path)), about) for title, path, about in INDEX_ROW.findall(section)]
        if rows:
            nav.append({heading: [{title: page} for title, page, _ in rows]})
            sections[heading] = [{page: about} for _, page, about in rows]
    values = {"url": os.environ.get("SITE_URL") or "http://localhost:8000/", "nav": nav, "sections": sections}
    template = Template((HERE / "zensical.yml").read_text(encoding="utf-8"))
    return template.substitute({name: json.dumps(value) for name, value in values.items()})


def main() -> None:
    out = Path(sys.argv[1])
    site = Site(out / "docs")
    site.stage()
    if site.errors:
        sys.exit("\n".join(site.errors))
    for asset in ("site.css", "table.js"):
        (out / "docs" / asset).write_bytes((HERE / asset).read_bytes())
    (out / "mkdocs.yml").write_text(configuration(), encoding="utf-8")


if __name__ == "__main__":
    main()
