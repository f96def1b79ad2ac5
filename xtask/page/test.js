// Uses the status page as an operator does. `cargo xtask watch-test` runs it:
//   node test.js BROWSER URL_OF_A_GUARD_NODE [DIRECTORY_FOR_SCREENSHOTS]
// The node must have a key `val` with a witness, and a frozen key.
import assert from "node:assert/strict";
import { mkdir, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { after, afterEach, beforeEach, test } from "node:test";
import { Browser } from "./browser.js";
import { concern, Fleet, signer } from "./fleet.js";

const [program, nodeUrl, pictures] = process.argv.slice(2);
const HOSTILE = "<img src=x onerror=alert(1)>";
const LONG_URL = `https://example.org/${"upgrade0".repeat(16)}`;

const fleet = await Fleet.start(nodeUrl);
const browser = await Browser.start(program);
beforeEach(() => fleet.reset());
afterEach(() => assert.deepEqual(browser.errors.splice(0), []));
after(async () => {
  await browser.stop();
  fleet.stop();
});

const check = (name, steps) => test(name, { timeout: 120000 }, steps);
const textOf = (selector) => browser.run((it) => document.querySelector(it).innerText, selector);
const textsOf = (selector) => browser.run((it) => [...document.querySelectorAll(it)].map((found) => found.innerText), selector);
const names = () => textsOf("#keys .name");
const focused = () => browser.run(() => document.activeElement.textContent.slice(0, 80));
const shows = (selector, text) => browser.until((it, wanted) => document.querySelector(it)?.innerText.includes(wanted), selector, text);
const lists = (count) => browser.until((wanted) => document.querySelectorAll("#keys .name").length === wanted, count);
const isInView = (selector) => browser.run((it) => {
  const { top, bottom } = document.querySelector(it).getBoundingClientRect();
  return top >= 0 && bottom <= innerHeight && bottom > top;
}, selector);

async function open(hash = "", width = 1280) {
  await browser.open(fleet.url + hash, width);
  await shows("#fresh", "live");
}

/** The page asks immediately when its tab becomes visible. */
const askNow = () => browser.run(() => document.dispatchEvent(new Event("visibilitychange")));

/** Waits until the page shows the present state of the fleet. */
async function refresh() {
  fleet.overview.cluster.term += 1;
  await askNow();
  await shows("#where", `term ${fleet.overview.cluster.term}`);
}

async function tabTo(text) {
  for (let presses = 0; presses < 100; presses += 1) {
    await browser.press("Tab");
    if ((await focused()) === text) return;
  }
  assert.fail(`the keyboard does not reach ${text}`);
}

/** Scrolls to the name of a key, and returns its place. */
const placeOf = (name) => browser.run((wanted) => {
  const found = [...document.querySelectorAll("#keys .name")].find((it) => it.textContent === wanted);
  found.scrollIntoView({ block: "center" });
  const { x, y, height } = found.getBoundingClientRect();
  return { x: x + 5, y: y + height / 2 };
}, name);

async function keep(name) {
  if (!pictures) return;
  await mkdir(pictures, { recursive: true });
  await writeFile(join(pictures, `fleet-${name}.png`), await browser.picture());
}

function announce(about, reason) {
  fleet.overview.announcements.push({ about, reason, height: null, until_ms: fleet.overview.node.now_ms + 3600000 });
}

check("the real node sends each field that the fleet simulates", async () => {
  const lacking = (real, simulated) => Object.keys(simulated).filter((field) => !(field in real));
  const { keys } = await (await fetch(`${nodeUrl}/page/keys?name=val`)).json();
  fleet.kill("beta");
  assert.deepEqual(keys.map((it) => it.name), ["val"]);
  assert.deepEqual(lacking(fleet.real, fleet.overview), []);
  assert.deepEqual(lacking(fleet.real.concerns[0], fleet.overview.concerns[0]), []);
  assert.deepEqual(lacking(keys[0], fleet.keys[0]), []);
  assert.deepEqual(lacking(keys[0].blocks, fleet.keys[0].blocks), []);
});

check("the focus stays on its key while rows change places", async () => {
  await open();
  await tabTo("val-7");
  // First another row passes it. Then it moves to the top itself.
  for (const name of ["val-30", "val-7"]) {
    fleet.freeze(name, "test");
    await refresh();
    assert.equal(await focused(), "val-7");
  }
  assert.deepEqual((await names()).slice(0, 3), ["val-7", "val-30", "val-1"]);
  await browser.press("Enter");
  await lists(1);
  assert.deepEqual(await names(), ["val-7"]);
});

check("a selection stays, also in a row that moves and in a text that changes", async () => {
  const { peer_address: address } = fleet.overview.members[0];
  const id = fleet.overview.cluster.id.slice(0, 8);
  await open();
  for (const [text, frozen] of [[address, "val-2"], ["val-44", "val-44"], [id, "val-3"]]) {
    assert.ok(await browser.run((it) => (getSelection().empty(), find(it)), text));
    fleet.freeze(frozen, "test");
    await refresh();
    assert.equal(await browser.run(() => String(getSelection())), text);
  }
});

check("a click arrives although an answer comes while the button is down", async () => {
  await open();
  const place = await placeOf("val-9");
  await browser.mouse("mousePressed", place);
  fleet.freeze("val-10", "test");
  await browser.run(() => performance.clearResourceTimings());
  await askNow();
  await browser.until(() => performance.getEntriesByType("resource").some((it) => it.name.includes("/page/keys")));
  await browser.run(() => new Promise(requestAnimationFrame));
  await browser.mouse("mouseReleased", place);
  await lists(1);
  assert.deepEqual(await names(), ["val-9"]);
});

check("the first line says how many keys sign, and each cause has one line", async () => {
  await open();
  assert.equal(await textOf("#verdict h2"), "80 of 80 keys sign. Healthy");
  await keep("healthy");
  fleet.kill("beta");
  await refresh();
  assert.equal(await textOf("#verdict h2"), "80 of 80 keys sign. Action needed soon");
  assert.deepEqual(await textsOf("#verdict li b"), ["signer beta"]);
  assert.deepEqual(await textsOf("#verdict .effect"), ["so key val-1 and 79 more keys: no standby is ready"]);
  fleet.kill("alpha");
  await refresh();
  assert.match(await browser.run(() => document.title), /^0 of 80 keys sign, 80 cannot sign\. Action needed now/);
  assert.deepEqual(await textsOf("#verdict li b"), ["signer alpha, signer beta"]);
  assert.equal((await textsOf("#verdict .effect")).length, 2);

  fleet.reset();
  for (const key of fleet.keys) key.signing = "unknown";
  await open();
  assert.match(await textOf("#verdict h2"), /^Unknown how many of 80 keys sign/);
});

check("the cause of a cause has the line", async () => {
  fleet.kill("beta");
  fleet.overview.concerns[0].cause = { kind: "site_down", about: "site east" };
  fleet.report(concern("warning", "site_down", "site east", "it is unreachable"));
  await open();
  assert.deepEqual(await textsOf("#verdict li b"), ["site east"]);
  assert.equal((await textsOf("#verdict .effect")).length, 2);
});

check("keys with the same problem share a line, in the order of their numbers", async () => {
  fleet.trouble(fleet.keys.toSorted((one, other) => (one.name < other.name ? -1 : 1)).slice(9, 13), "warning", "paused", "paused");
  await open();
  assert.deepEqual(await textsOf("#verdict li b"), ["key val-2, key val-18, key val-19 and 1 more key"]);
});

check("an opened key is in view, and has a URL and a way back", async () => {
  await open("", 390);
  const place = await placeOf("val-48");
  for (const type of ["mousePressed", "mouseReleased"]) await browser.mouse(type, place);
  await lists(1);
  assert.equal(await browser.run(() => location.hash), "#key=val-48");
  assert.ok(await isInView("#keys .name"));
  await keep("key-390");
  await tabTo("\u2190 Back to the list");
  await browser.press("Enter");
  await lists(50);
  assert.equal(await focused(), "val-48");
  assert.ok(await isInView(":focus"));
  await browser.run(() => history.back());
  await lists(1);

  await open("#key=val-1");
  assert.deepEqual(await names(), ["val-1"]);
  await open(`#key=${encodeURIComponent(HOSTILE)}`);
  assert.deepEqual([await textOf("#keys-title"), await textOf("#keys")], [`Key ${HOSTILE}`, "no key has this name"]);
});

check("the keyboard opens a group, turns its pages and returns", async () => {
  fleet.groups = [{ ...fleet.keys[0], id: "0f", keys: 80, signers: ["alpha", "beta"], holder: "alpha", names: ["val-10", "val-2"] }];
  await open();
  assert.match(await textOf("#keys"), /val-2, val-10/);
  for (const [text, count] of [["80 keys", 50], ["next", 30]]) {
    await tabTo(text);
    await browser.press("Enter");
    await lists(count);
  }
  assert.equal(await browser.run(() => location.hash), "#group=0f&page=2");
  await tabTo("\u2190 All groups");
  await browser.press("Enter");
  await lists(1);
  assert.equal(await focused(), "80 keys");
  await open("#group=0f&page=9");
  await lists(30);
});

check("blocks that no witness saw are unknown", async () => {
  fleet.keys = fleet.keys.slice(0, 1);
  await open();
  assert.deepEqual(await textsOf(".strip .is-unknown"), []);
  fleet.kill("alpha");
  fleet.overview.node.now_ms += 34000;
  await refresh();
  assert.equal((await textsOf(".strip .is-unknown")).length, 11);
  assert.match(await textOf('[data-name="Uptime 24 h"]'), /^unknown\s+was 100\.000/);
  await keep("unseen");
  fleet.overview.node.now_ms += 56000;
  fleet.keys[0].uptime[0] = { percent: 76.923, unknown: 30 };
  await refresh();
  assert.match(await textOf('[data-name="Uptime 24 h"]'), /^76\.923\s%\s+30 unknown/);
});

check("the filter and the list agree after a visit to a help page", async () => {
  fleet.freeze("val-71", "test");
  fleet.freeze("val-8", "test");
  await open();
  await browser.run(() => document.getElementById("filter-text").focus());
  await browser.send("Input.insertText", { text: "val-7" });
  await lists(11);
  await browser.press("Tab");
  await browser.press(" ");
  await lists(1);
  await browser.loading(() => browser.run(() => document.querySelector('#verdict a[href^="/page/help"]').click()));
  await browser.loading(() => browser.run(() => history.back()));
  await shows("#fresh", "live");
  const controls = await browser.run(() => [document.getElementById("filter-text").value, document.getElementById("filter-troubled").checked]);
  assert.deepEqual([controls, await names()], [["val-7", true], ["val-71"]]);
  assert.equal(await browser.run(() => location.hash), "#text=val-7&troubled=1");
});

check("without answers, the banner is gray, the title changes, and a warning stays in view", async () => {
  await open();
  fleet.isDown = true;
  await browser.until(() => document.body.classList.contains("past"));
  assert.equal(await browser.run(() => document.getElementById("verdict").className), "unknown");
  assert.doesNotMatch(await textOf("#verdict"), /Healthy|80/);
  assert.match(await browser.run(() => document.title), /^No answer/);
  await keep("no-answer");
  await browser.run(() => scrollTo(0, document.body.scrollHeight));
  assert.ok(await isInView("#outdated"));
  fleet.isDown = false;
  await refresh();
  assert.deepEqual([await textOf("#verdict h2"), await textOf("#outdated")], ["80 of 80 keys sign. Healthy", ""]);
});

check("the help of a dead signer says first to start it", async () => {
  await browser.open(`${fleet.url}page/help/InterlockSignerWithoutGuard`, 1280);
  assert.match(await textOf("#mitigation + ul li"), /systemctl start interlock-signer/);
});

check("a link to a repeated heading of the help finds it", async () => {
  await browser.open(`${fleet.url}page/help/configuration#timing-1`, 1280);
  assert.match(await textOf("#timing-1 + table"), /key_store_timeout_ms/);
});

check("the reason of a freeze or of announced work stands beside its problem, as text", async () => {
  fleet.freeze("val-3", HOSTILE);
  announce("signer beta", `new disks ${HOSTILE}`);
  announce("signer gamma", "other work");
  fleet.kill("beta");
  await open();
  const [frozen, dead] = await textsOf("#verdict li");
  assert.ok(frozen.includes(`key val-3: frozen (${HOSTILE})`), frozen);
  assert.ok(dead.includes(`announced work: new disks ${HOSTILE}`) && !dead.includes("other work"), dead);
  assert.ok((await textOf("#keys tbody tr")).includes(HOSTILE));
  assert.deepEqual(await textsOf("img"), []);
});

for (const width of [390, 820, 1000, 1280]) {
  check(`nothing leaves its card or is cut at ${width} pixels`, async () => {
    fleet.keys[1].name = "n".repeat(64);
    fleet.freeze("val-3", LONG_URL);
    announce("signer alpha", LONG_URL);
    for (const name of ["beta", "alpha"]) fleet.kill(name);
    for (const hash of ["#key=val-3", ""]) {
      await open(hash, width);
      const misfits = await browser.run(() => [...document.querySelectorAll("section *")].filter((it) => {
        const isOutside = it.getBoundingClientRect().right > it.closest("section").getBoundingClientRect().right;
        return isOutside || (it.matches("td, .chip") && it.scrollWidth > it.clientWidth + 1);
      }).map((it) => `${it.tagName} ${it.textContent.slice(0, 40)}`));
      assert.deepEqual(misfits.slice(0, 5), []);
      assert.equal(await browser.run(() => document.documentElement.scrollWidth), width);
    }
    await keep(`red-${width}`);
    await browser.run(() => document.getElementById("announcements").scrollIntoView());
    await keep(`red-${width}-below`);
  });
}

check("a replaced process is not red", async () => {
  fleet.overview.signers.push(signer("alpha/0badcafe", { closed: true }));
  await open();
  assert.deepEqual(await textsOf("#signers .chip"), ["connected", "connected", "replaced"]);
  assert.deepEqual(await textsOf("#signers .critical"), []);
});

check("changes have no rule codes", async () => {
  await open();
  assert.match(await textOf("#changes"), /freeze/);
  assert.doesNotMatch(await textOf("#changes"), /R\d+ [A-Z]/);
});
