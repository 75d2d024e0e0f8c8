# SPDX-License-Identifier: MIT
"""bundle.py DIR - puts the style and the script into the page, and writes DIR/ui.html.

DIR/ui_policy.txt gets the Content-Security-Policy, which allows these two by their hashes.
"""

import base64
import hashlib
import sys
from pathlib import Path


def allowed(text):
    return f"'sha256-{base64.b64encode(hashlib.sha256(text.encode()).digest()).decode()}'"


page, style, *scripts = (
    Path(__file__).with_name(name).read_text(encoding="utf-8") for name in ("ui.html", "ui.css", "marks.js", "ui.js")
)
script = "".join(scripts)
page = page.replace('<link rel="stylesheet" href="ui.css">', f"<style>{style}</style>")
page = page.replace(' src="ui.js">', f">{script}")
policy = (
    f"default-src 'none'; script-src {allowed(script)}; style-src {allowed(style)}; connect-src 'self'; img-src data:; "
    "base-uri 'none'; form-action 'none'; frame-ancestors 'none'; require-trusted-types-for 'script'"
)
Path(sys.argv[1], "ui.html").write_text(page, encoding="utf-8")
Path(sys.argv[1], "ui_policy.txt").write_text(policy, encoding="utf-8")
