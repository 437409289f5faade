// Recorder of a visit in Chromium. It runs before the page's own scripts.
{
  const bodies = [];
  const send = window.fetch;
  window.fetch = (url, options) => {
    if (options?.body) bodies.push(options.body);
    return send(url, options);
  };

  const treeOf = node => {
    if (!node.localName) return node.textContent;
    return {
      tag: node.localName,
      attributes: [...node.attributes].map(({ name, value }) => [name, value]),
      children: [...node.childNodes].map(treeOf),
    };
  };

  // The document as the parser leaves it, before deferred scripts change it.
  let tree;
  document.addEventListener("readystatechange", () => {
    tree ??= treeOf(document.documentElement);
  });

  window.recordedVisit = () => {
    const files = performance.getEntriesByType("resource").filter(entry => entry.initiatorType !== "fetch");
    return { tree, bodies, files: files.map(entry => entry.name) };
  };
}
