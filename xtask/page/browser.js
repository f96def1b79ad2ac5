// Drives one tab of Chromium through the DevTools protocol, over a pipe. Input events are those of a real user.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";

/** A condition that takes this long never becomes true. */
const DEADLINE_MS = 20000;
const KEY_CODES = { Tab: 9, Enter: 13, " ": 32, End: 35 };

export class Browser {
  /** Exceptions of the page, and what its security policy blocked. */
  errors = [];
  #process;
  #profile;
  #session;
  #lastId = 0;
  #calls = new Map();
  #loaded = null;

  static async start(program) {
    const browser = new Browser();
    await browser.#start(program);
    return browser;
  }

  async #start(program) {
    this.#profile = await mkdtemp(join(tmpdir(), "interlock-page-"));
    const options = ["--headless", "--no-sandbox", "--disable-gpu", "--hide-scrollbars", "--disable-background-networking"];
    // Without this cache, the back button loads the page again, as it does after a longer visit elsewhere.
    options.push("--disable-features=BackForwardCache", "--remote-debugging-pipe", `--user-data-dir=${this.#profile}`);
    this.#process = spawn(program, [...options, "about:blank"], { stdio: ["ignore", "ignore", "ignore", "pipe", "pipe"] });
    this.#process.on("exit", () => this.#calls.forEach((call) => call.reject(new Error("the browser has exited"))));
    let rest = "";
    this.#process.stdio[4].setEncoding("utf8").on("data", (text) => {
      const messages = (rest + text).split("\0");
      rest = messages.pop();
      for (const message of messages) this.#receive(JSON.parse(message));
    });
    const { targetId } = await this.send("Target.createTarget", { url: "about:blank" });
    this.#session = (await this.send("Target.attachToTarget", { targetId, flatten: true })).sessionId;
    for (const domain of ["Page", "Runtime", "Log"]) await this.send(`${domain}.enable`);
    await this.send("Emulation.setFocusEmulationEnabled", { enabled: true });
  }

  #receive({ id, result, error, method, params }) {
    if (method === "Page.loadEventFired") this.#loaded?.resolve();
    if (method === "Runtime.exceptionThrown") this.errors.push(params.exceptionDetails.exception?.description);
    if (method === "Log.entryAdded" && params.entry.source === "security") this.errors.push(params.entry.text);
    if (error) this.#calls.get(id)?.reject(new Error(error.message));
    else this.#calls.get(id)?.resolve(result);
    this.#calls.delete(id);
  }

  send(method, params = {}) {
    const call = Promise.withResolvers();
    const id = ++this.#lastId;
    this.#calls.set(id, call);
    this.#process.stdio[3].write(`${JSON.stringify({ id, method, params, sessionId: this.#session })}\0`);
    return call.promise;
  }

  async stop() {
    this.#session = undefined;
    await Promise.allSettled([once(this.#process, "exit"), this.send("Browser.close")]);
    await rm(this.#profile, { recursive: true, force: true, maxRetries: 10 });
  }

  /** Runs an action that loads another document, and waits for that. */
  async loading(action) {
    this.#loaded = Promise.withResolvers();
    await action();
    await this.#loaded.promise;
  }

  async open(url, width) {
    await this.send("Emulation.setDeviceMetricsOverride", { width, height: 800, deviceScaleFactor: 1, mobile: false });
    // If only the part after `#` differs, the old document would stay.
    for (const next of ["about:blank", url]) await this.loading(() => this.send("Page.navigate", { url: next }));
  }

  /** Calls a function in the page, and returns its result. */
  async run(action, ...values) {
    const expression = `(${action})(...${JSON.stringify(values)})`;
    const { result, exceptionDetails } = await this.send("Runtime.evaluate", { expression, awaitPromise: true, returnByValue: true });
    if (exceptionDetails) throw new Error(exceptionDetails.exception?.description);
    return result.value;
  }

  /** Asks the page after each frame, until the condition holds. */
  async until(condition, ...values) {
    const deadline = performance.now() + DEADLINE_MS;
    while (!(await this.run(condition, ...values))) {
      if (performance.now() > deadline) throw new Error(`never true: ${condition} with ${JSON.stringify(values)}`);
      await this.run(() => new Promise(requestAnimationFrame));
    }
  }

  async press(key) {
    const event = { key, windowsVirtualKeyCode: KEY_CODES[key] };
    await this.send("Input.dispatchKeyEvent", { ...event, type: "keyDown", text: { Enter: "\r", " ": " " }[key] });
    await this.send("Input.dispatchKeyEvent", { ...event, type: "keyUp" });
  }

  mouse(type, { x, y }) {
    return this.send("Input.dispatchMouseEvent", { type, x, y, button: "left", clickCount: 1 });
  }

  async picture() {
    return Buffer.from((await this.send("Page.captureScreenshot")).data, "base64");
  }
}
