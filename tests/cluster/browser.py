# SPDX-License-Identifier: Apache-2.0
"""Headless Chromium for the tests of the web UI. Every action waits until it is possible."""
import json
import os
import re
import shutil
import urllib.parse

from selenium import webdriver
from selenium.common.exceptions import WebDriverException
from selenium.webdriver.chrome.service import Service
from selenium.webdriver.common.keys import Keys
from selenium.webdriver.support.select import Select

WAIT_S = 60
DESKTOP, PHONE = (1280, 800), (360, 740)
FLAGS = ["--headless", "--disable-gpu", "--disable-quic", "--no-first-run", "--disable-background-networking",
         "--disable-component-update", "--disable-sync", "--no-proxy-server", "--disable-dev-shm-usage", "--lang=en-US"]
# Processes that Chromium starts in advance, or for its own controls, only cost CPU time here.
FLAGS += ["--disable-features=SpareRendererForSitePerProcess,PreloadTopChromeWebUI,WebUIOmniboxPopup,"
          "WebUIOmniboxAimPopup,BackForwardCache,RenderDocument"]

# Only the topmost dialog's elements can be used while it is open.
FIND = """const [selector, text] = arguments;
const dialog = document.activeElement?.closest('dialog[open]') ?? [...document.querySelectorAll('dialog[open]')].pop();
return [...(dialog ?? document).querySelectorAll(selector)].find(element =>
    element.checkVisibility() && [null, element.innerText?.trim(), element.ariaLabel].includes(text)) ?? null;"""
# A button can become disabled at any moment, and then ignores the click.
PREPARE_CLICK = """window.wasClicked = false;
arguments[0].scrollIntoView({block: 'center'});
arguments[0].addEventListener('click', () => window.wasClicked = true, {once: true});"""
SELECT_TEXT = """const [input] = arguments;
input.focus();
input.select();
return document.activeElement === input && input.selectionStart !== null;"""
# Messages disappear after a few seconds, which a slow test could miss.
RECORD_TOASTS = """if (!window.toasts) new MutationObserver(changes => changes.forEach(change =>
    change.addedNodes.forEach(node => window.toasts.push(node.textContent))
)).observe(document.querySelector('.toasts'), {childList: true});
window.toasts = [];"""


def is_expected(entry):
    """Refused API requests and closed streams, which the UI handles, and a leak in the codec probe of noVNC 1.6."""
    source, text = entry["source"], entry["message"]
    return ((source == "network" and "/v1/" in text) or (source == "console-api" and "/novnc.js" in text)
            or "A VideoFrame was garbage collected" in text)


def start_chromium(directory):
    """Its profile is below @directory."""
    options = webdriver.ChromeOptions()
    options.binary_location = shutil.which("chromium")
    options.accept_insecure_certs = True
    for flag in FLAGS + ["--user-data-dir=%s/chromium" % directory] + ["--no-sandbox"] * (os.geteuid() == 0):
        options.add_argument(flag)
    options.add_experimental_option("prefs", {"credentials_enable_service": False})
    options.set_capability("goog:loggingPrefs", {"browser": "SEVERE", "performance": "ALL"})
    options.set_capability("unhandledPromptBehavior", "accept")
    return webdriver.Chrome(service=Service(shutil.which("chromedriver")), options=options)


class Browser:
    def __init__(self, cluster):
        self.c = cluster
        self.origins = set()
        self.driver = start_chromium(cluster.root)
        self.driver.set_script_timeout(5 * WAIT_S)
        self.resize(DESKTOP)

    def close(self):
        self.driver.quit()

    def resize(self, size):
        self.driver.execute_cdp_cmd("Emulation.setDeviceMetricsOverride",
                                    {"width": size[0], "height": size[1], "deviceScaleFactor": 1, "mobile": False})

    def script(self, source, *args):
        return self.driver.execute_script(source, *args)

    def wait(self, condition, what):
        def attempt():
            try:
                return condition()
            except WebDriverException as e:
                raise LookupError(e.msg) from e
        try:
            return self.c.wait_for(attempt, WAIT_S, what, poll=0.2)
        except AssertionError as e:
            raise AssertionError("%s\n--- the page shows:\n%s" % (e, self.text())) from None

    def open(self, url):
        """Loads @url without a session."""
        self.origins.add(urllib.parse.urlsplit(url).netloc)
        self.driver.get("about:blank")
        self.driver.execute_cdp_cmd("Network.clearBrowserCookies", {})
        self.wait(lambda: self.driver.get(url) or self.find("main"), "%s loads" % url)

    def log_in(self, user, password):
        self.fill("user", user)
        self.fill("password", password)
        self.click("Log in")

    def go(self, address):
        """Returns when the page of @address is shown."""
        self.driver.execute_async_script("""const [hash, done] = arguments;
            if (location.hash === hash) return done();
            addEventListener('hashchange', () => setTimeout(done), {once: true});
            location.hash = hash;""", "#/" + address)

    def find(self, selector, text=None):
        return self.script(FIND, selector, text)

    def texts(self, selector):
        return self.script("return [...document.querySelectorAll(arguments[0])].map(e => e.innerText)", selector)

    def text(self, selector="body"):
        return re.sub(r"\s+", " ", " ".join(self.texts(selector)))

    def shows(self, text, selector="body"):
        self.wait(lambda: text in self.text(selector), "%s shows %r" % (selector, text))

    def click(self, text=None, selector="button, a, summary"):
        def attempt():
            element = self.find(selector, text)
            if not element:
                return False
            self.script(PREPARE_CLICK, element)
            element.click()
            try:
                return self.script("return window.wasClicked !== false")
            except WebDriverException:  # the click has left the page
                return True
        self.wait(attempt, "%s can be clicked" % (text or selector))

    def choose(self, menu, item):
        self.click(menu, ".menu > [aria-expanded=false]")
        self.click(item, ".menu .items > button")

    def fill(self, name, text):
        def attempt():
            element = self.find('[name="%s"]' % name)
            if element.tag_name == "select":
                Select(element).select_by_visible_text(text)
            elif text and self.script(SELECT_TEXT, element):  # a redraw for each key would cost CPU time
                self.driver.execute_cdp_cmd("Input.insertText", {"text": text})
            else:
                element.send_keys(Keys.CONTROL, "a", Keys.NULL, Keys.DELETE, text)
            return element.get_property("value") == text
        self.wait(attempt, "%s can be filled in" % name)

    def navigate(self, section, *links):
        self.click(section, ".sidebar a > span")
        for text in links:
            self.click(text, "main a")

    def submit(self, button, **fields):
        """Fills in the open dialog, and returns when it has closed."""
        for name, text in fields.items():
            self.fill(name, text)
        self.click(button, "dialog button:not([aria-label^='Add to'])")  # a list in the form has its own "Add"
        self.wait(lambda: not self.texts("dialog[open]"), "the dialog closes")

    def value(self, name):
        return self.wait(lambda: self.find('[name="%s"]' % name), name).get_property("value")

    def press(self, *keys):
        self.driver.switch_to.active_element.send_keys(*keys)

    def record_toasts(self):
        self.script(RECORD_TOASTS)

    def toasts(self):
        """Since record_toasts()."""
        return self.script("return window.toasts")

    def download_to(self, directory):
        self.driver.execute_cdp_cmd("Browser.setDownloadBehavior", {"behavior": "allow", "downloadPath": directory})

    def overflow(self):
        """By how many pixels the page is wider than the window."""
        return self.script("return document.documentElement.scrollWidth - document.documentElement.clientWidth")

    def errors(self):
        """Since the last call."""
        return [entry["message"] for entry in self.driver.get_log("browser") if not is_expected(entry)]

    def requests(self):
        """The URLs that pages requested since the last call."""
        events = [json.loads(entry["message"])["message"] for entry in self.driver.get_log("performance")]
        urls = [event["params"].get("request", event["params"])["url"] for event in events
                if event["method"] in ("Network.requestWillBeSent", "Network.webSocketCreated")]
        return [url for url in urls if url.startswith(("http", "ws"))]

    def foreign_requests(self):
        return [url for url in self.requests() if urllib.parse.urlsplit(url).netloc not in self.origins]
