// SPDX-License-Identifier: MIT
// Runs in a page, and lists the texts that overlap, are cut, leave their box, or are too pale to read.
(() => {
  const SLACK = 1; // pixels
  const CONTRAST_MIN = 4.5; // WCAG 2, level AA
  const flaws = new Set();
  const ancestors = (node) => (node ? [node, ...ancestors(node.parentElement)] : []);

  function luminance(color) {
    const [r, g, b] = color.match(/[\d.]+/g).map((v) => (v <= 10 ? v / 3294 : ((v / 255 + 0.055) / 1.055) ** 2.4));
    return 0.2126 * r + 0.7152 * g + 0.0722 * b;
  }

  function contrast(element) {
    const styles = ancestors(element).map((node) => getComputedStyle(node));
    const back = styles.map((style) => style.backgroundColor).find((color) => !color.startsWith("rgba"));
    const both = [element instanceof SVGElement ? styles[0].fill : styles[0].color, back].map(luminance);
    return (Math.max(...both) + 0.05) / (Math.min(...both) + 0.05);
  }

  function sticksOut(box, element) {
    const outer = element.getBoundingClientRect();
    return Math.max(outer.left - box.left, box.right - outer.right, outer.top - box.top, box.bottom - outer.bottom) > SLACK;
  }

  const overlap = (a, b) => Math.min(a.right, b.right) - Math.max(a.left, b.left) > SLACK
    && Math.min(a.bottom, b.bottom) - Math.max(a.top, b.top) > SLACK;

  // Each line of each text, and each field. A modal dialog covers the rest.
  const pieces = [];
  for (const element of [...(document.querySelector(":modal") ?? document.body).querySelectorAll("*")].filter((node) => node.checkVisibility())) {
    if (element.matches("input, textarea, select")) pieces.push({ element, text: element.id, box: element.getBoundingClientRect() });
    for (const node of [...element.childNodes].filter((node) => node instanceof Text && node.data.trim())) {
      const range = new Range();
      range.selectNode(node);
      pieces.push(...[...range.getClientRects()].map((box) => ({ element, text: node.data.slice(0, 40), box })));
    }
  }

  pieces.forEach(({ element, text, box }, i) => {
    if (ancestors(element).some((outer) => sticksOut(box, outer))) flaws.add(`outside its box: ${text}`);
    if (contrast(element) < CONTRAST_MIN) flaws.add(`too pale: ${text}`);
    for (const other of pieces.slice(0, i)) if (overlap(box, other.box)) flaws.add(`overlap: ${other.text}, ${text}`);
  });
  if (document.documentElement.scrollWidth > innerWidth) flaws.add("the page scrolls sideways");
  return [...flaws];
})();
