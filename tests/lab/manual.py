"""The manual's code blocks, for the tests that run them. Blocks marked `text` are not examples."""
import pathlib
import re
import textwrap

DOCS = pathlib.Path(__file__).resolve().parents[2] / "docs"
PART = re.compile(r"^#+ (?P<title>[^\n]+)|^ *```(?P<language>\w*)\n(?P<code>.*?)^ *```$", re.MULTILINE | re.DOTALL)


def examples(section):
    """Those of "page.md#anchor", without its subsections."""
    page, wanted = section.split("#")
    anchor, found = "", []
    for part in PART.finditer((DOCS / page).read_text(encoding="utf-8")):
        if part["title"]:
            anchor = re.sub(r"[^\w\- ]", "", part["title"].lower()).replace(" ", "-")
        elif anchor == wanted and part["language"] != "text":
            found.append(textwrap.dedent(part["code"]))
    assert found, f"{section} has no example"
    return found


def example(section):
    (only,) = examples(section)
    return only


def missing_lines(shown, output):
    """The lines of `shown` that `output` lacks, apart from figures, tokens and column widths. "..." marks an omission."""
    def masked(text):
        text = re.sub(r"\b[0-9A-F]+/[0-9A-F]{6,8}\b|\b\d+(\.\d+)?( ?(ms|s|min|bytes|kB|MB|GB))?\b|(?<=<<< )\S+", "N", text)
        return re.sub(r"\s+", " ", re.sub(r"--+", "--", text)).strip()
    return [line for line in shown.splitlines() if any(masked(part) not in masked(output) for part in line.split("..."))]
