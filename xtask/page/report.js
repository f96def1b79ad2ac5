// Reads a monthly report as a customer does. `cargo xtask watch-test` runs it:
//   node report.js BROWSER FILE
// The file is a real report of one key. Its section and its rows are repeated for 80 keys.
import assert from "node:assert/strict";
import { after, test } from "node:test";
import { pathToFileURL } from "node:url";
import { Browser } from "./browser.js";

const [program, file] = process.argv.slice(2);
const browser = await Browser.start(program);
after(() => browser.stop());

async function open(width) {
  await browser.open(pathToFileURL(file).href, width);
  await browser.run(() => {
    const [section, row] = [document.querySelector("section"), document.querySelector("tbody tr")];
    for (let number = 2; number <= 80; number += 1) {
      const name = number === 80 ? "n".repeat(64) : `val-${number}`;
      const [moreSection, moreRow] = [section.cloneNode(true), row.cloneNode(true)];
      moreSection.querySelector("h2").firstChild.textContent = `${name} `;
      moreRow.cells[1].textContent = name;
      section.after(moreSection);
      row.after(moreRow);
    }
  });
}

for (const width of [390, 820, 1280]) {
  test(`nothing is cut or overlaps at ${width} pixels`, async () => {
    await open(width);
    const misfits = await browser.run(() => {
      const parts = [...document.querySelectorAll("h2, p, td, .days div")];
      return parts.filter((it) => it.scrollWidth > it.clientWidth + 1).map((it) => `${it.tagName} ${it.textContent.slice(0, 40)}`);
    });
    assert.deepEqual(misfits.slice(0, 5), []);
    assert.equal(await browser.run(() => document.documentElement.scrollWidth), width);
    assert.deepEqual(browser.errors, []);
  });
}

test("the keyboard reaches the end", async () => {
  await open(390);
  await browser.press("End");
  await browser.until(() => document.querySelector("footer").getBoundingClientRect().bottom <= innerHeight);
});
