"""The English texts of the pages, and a pseudo-language that brackets and lengthens each.

Run as a script, it prints a catalogue to translate.
"""

import ast
import json
import re
from functools import cache

from raclette.webapp.site import STATIC

STRING = r""""(?:[^"\\\n]|\\.)*"|'(?:[^'\\\n]|\\.)*'"""
CALL = r"\b(?:t|rich)\(\s*"
# The pseudo-language has the plurals and formats of English.
PSEUDO_CODE, MARKS = "en-GB", "⟦ẍ⟧"
# All texts of a page, also hidden ones, without those that members have written.
ALL_TEXTS = """(() => {
    const body = document.body?.cloneNode(true) ?? document.createElement("body");
    const data = ".text, .paper, bdi, code, textarea, option[lang], [translate=no], td[title]";
    for (const one of body.querySelectorAll(data)) one.remove();
    for (const one of body.querySelectorAll("*")) {
        one.before(`\\n${one.ariaLabel ?? ""}\\n${one.placeholder ?? ""}\\n`);
        one.after("\\n");
    }
    return body.textContent;
})()"""


@cache
def scripts():
    """Return the pages' own scripts without their comments, by path."""
    files = sorted(file for folder in ("lib", "booth", "wallet") for file in (STATIC / folder).rglob("*.js"))
    comments = re.compile(r"/\*\*.*?\*/|(?:^| )// [^\n]*", re.DOTALL | re.MULTILINE)
    return {file.relative_to(STATIC).as_posix(): comments.sub("", file.read_text("utf-8")) for file in files}


def english(change=str):
    """Return the catalogue of all texts in the order of the scripts, with `change` applied to each form."""
    keys = (ast.literal_eval(key) for text in scripts().values() for key in re.findall(f"{CALL}({STRING})", text))
    forms = {key: [change(form) for form in key.split("|")] for key in keys}
    return {key: {"one": one, "other": other[0]} if other else one for key, (one, *other) in forms.items()}


@cache
def pseudo_language_script():
    """Return a script that makes a page offer and choose the pseudo-language, whose words are a third longer."""

    def lengthened(text):
        return "⟦" + re.sub(r"(?<!\{)\b[A-Za-z]+", lambda word: word[0] + "ẍ" * round(len(word[0]) / 3), text) + "⟧"

    return f"""{{
        const catalogue = {json.dumps(english(lengthened))}, code = "{PSEUDO_CODE}", fetchFile = fetch;
        Object.defineProperty(navigator, "languages", {{ value: [code] }});
        document.addEventListener("readystatechange", () => {{ document.documentElement.dataset.languages = code; }});
        window.fetch = async (address, options) =>
            String(address).endsWith(`${{code}}.json`) ? Response.json(catalogue) : fetchFile(address, options);
    }}"""


def without_marks(text):
    """Return the English of a text in the pseudo-language."""
    return re.sub(f"[{MARKS}]", "", text)


def untranslated(text):
    """Return the words outside all brackets that a script has as a string, and that are thus no member's data."""
    while "⟧" in text:
        text, found = re.subn("⟦[^⟦⟧]*⟧", "\n", text)
        assert found, text
    source = re.sub(f"{CALL}(?:{STRING})", "", "\n".join(scripts().values()))
    phrases = set(re.findall(r"\b[A-Za-z][A-Za-z ]+[a-z]\b", text)) - {"Raclette", "maria"}
    return sorted(phrase for phrase in phrases if re.search(rf"""["`}}][ (]*{phrase}[ .…:)]*["`$]""", source))


if __name__ == "__main__":
    print(json.dumps(english(), ensure_ascii=False, indent=1))
