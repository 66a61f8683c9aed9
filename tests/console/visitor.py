"""A person with a browser."""

import json
import shutil

from checks import WAIT_TIMEOUT, require
from playwright.sync_api import expect

FLAGS = ["--disable-gpu", "--disable-background-networking", "--disable-component-update"]


def launch(playwright):
    expect.set_options(timeout=WAIT_TIMEOUT * 1000)
    chromium = shutil.which("chromium") or shutil.which("chromium-browser")
    require(chromium, "chromium is not on PATH")
    return playwright.chromium.launch(executable_path=chromium, args=FLAGS)


class Visitor:
    """A browser profile with one tab. It records script errors and every request."""

    def __init__(self, browser, world, **options):
        self.world = world
        self.context = browser.new_context(viewport={"width": 1280, "height": 800}, **options)
        self.context.set_default_timeout(WAIT_TIMEOUT * 1000)
        self.page = self.context.new_page()
        self.errors = []
        self.urls = set()
        self.page.on("pageerror", lambda error: self.errors.append(str(error)))
        self.page.on("console", self.note_violation)
        self.page.on("request", lambda request: self.urls.add(request.url))

    def note_violation(self, message):
        if "Content Security Policy" in message.text or "TrustedHTML" in message.text:
            self.errors.append(message.text)

    def open(self, path):
        return self.page.goto(self.world.url(path))

    def submit_token(self, token):
        self.page.get_by_label("Token").fill(token)
        self.page.get_by_role("button", name="Log in").click()

    def log_in(self, name):
        self.open("/ui/login")
        self.submit_token(self.world.tokens[name])
        expect(self.page.locator("footer")).to_contain_text(name)
        return self

    def sees(self, selector, text):
        expect(self.page.locator(selector)).to_contain_text(text)

    def press(self, name):
        self.page.get_by_role("button", name=name, exact=True).click()

    def csrf_token(self):
        return self.page.locator("footer [name=csrf]").input_value()

    def post(self, path, form, **headers):
        """Sends a form with this visitor's cookies, as a modified page could."""
        url = self.world.url(path)
        return self.context.request.post(url, form=form, headers=headers, max_redirects=0)

    def download(self, trigger, name):
        """Saves a download where the nodes' user can read it."""
        with self.page.expect_download() as started:
            trigger.click()
        path = self.world.directory / name
        started.value.save_as(path)
        path.chmod(0o644)
        return path

    def mark_document(self):
        """Marks the loaded document, so that a test can tell an update from a reload."""
        self.page.evaluate("window.marked = true")

    def require_same_document(self):
        require(self.page.evaluate("window.marked === true"), "the page was reloaded")

    def require_no_errors(self):
        require(not self.errors, json.dumps(self.errors, indent=1))
