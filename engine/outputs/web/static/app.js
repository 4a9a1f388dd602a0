// Live updates for pages that the server renders. The server sends the HTML of each changed part,
// and this script merges it into the page without disturbing what the user is doing.
"use strict";
(() => {
  const byId = (id) => document.getElementById(id);
  byId("login")?.submit();
  byId("result")?.addEventListener("click", ({ target }) => (target.textContent = ""));
  const main = document.querySelector("main[data-live]");
  if (!main) return;

  const SILENCE_MS = 8000; // The server sends an event every second.
  const RETRY_MS = 3000;
  const SETTLE_MS = 1200; // Buttons that have just changed ignore a tap meant for the old ones.
  const PLAN_PARTS = ["fix", "actions"];
  const pending = new Map(); // The newest HTML of each part that is not displayed yet.
  let shownPlan = main.dataset.plan;
  let newestPlan = shownPlan;
  let source = null;
  let receivedAt = Date.now();
  let connectedAt = 0;
  let settledAt = 0;
  let isPaused = false;
  let isPressing = false;

  const idOf = (node) => node.getAttribute?.("id") ?? ""; // A field named "id" hides its form's property.
  const isPlanHeld = () => Boolean(shownPlan && newestPlan && newestPlan !== shownPlan && byId("new-plan"));
  const isLogHeld = (log) =>
    isPaused || log.scrollTop < -4 || (!getSelection().isCollapsed && log.contains(getSelection().anchorNode));
  const buttons = () =>
    [...main.querySelectorAll("#controls button, #actions form button")].map((it) => it.textContent).join();

  // Make the children of `old` equal to those of `fresh`, keeping the nodes that can stay, and with
  // them the focus, the scroll positions, typed text and expanded sections.
  function merge(old, fresh) {
    const wanted = [...fresh.childNodes];
    wanted.forEach((next, index) => {
      let node = old.childNodes[index];
      const kept = idOf(next) && [...old.children].find((it) => idOf(it) === idOf(next));
      while (kept && node && node !== kept) {
        node.remove();
        node = old.childNodes[index];
      }
      if (!node || node.nodeName !== next.nodeName || idOf(node) !== idOf(next)) old.insertBefore(next, node ?? null);
      else if (node.nodeType !== Node.ELEMENT_NODE) {
        if (node.data !== next.data) node.data = next.data;
      } else mergeElement(node, next);
    });
    while (old.childNodes.length > wanted.length) old.lastChild.remove();
  }

  function mergeElement(node, next) {
    if (node.id === "pause" || (node.matches("input, textarea, select") && node.name === next.name)) return;
    if (node.id === "lines" && isLogHeld(node)) return;
    for (const name of new Set([...node.getAttributeNames(), ...next.getAttributeNames()])) {
      const value = next.getAttribute(name);
      if (name === "open" || value === node.getAttribute(name)) continue;
      if (value === null) node.removeAttribute(name);
      else node.setAttribute(name, value);
    }
    merge(node, next);
  }

  function paint() {
    const before = buttons();
    for (const [id, html] of isPressing ? [] : pending) {
      if (!byId(id) || (isPlanHeld() && PLAN_PARTS.includes(id))) continue;
      const template = document.createElement("template");
      template.innerHTML = html;
      merge(byId(id), template.content);
      if (id !== "log" || !isLogHeld(byId("lines"))) pending.delete(id);
    }
    if (!isPressing && !isPlanHeld() && newestPlan) shownPlan = newestPlan;
    if (buttons() !== before) settle();
    const isOffline = Date.now() - receivedAt > SILENCE_MS;
    const isStale = isOffline || byId("warning").hasChildNodes();
    byId("offline").hidden = !isOffline;
    main.classList.toggle("stale", isStale);
    main.classList.toggle("plan-changed", isPlanHeld());
    if (byId("controls")) byId("controls").disabled = isStale || isPlanHeld() || Date.now() < settledAt;
  }

  function settle() {
    settledAt = Date.now() + SETTLE_MS;
    setTimeout(paint, SETTLE_MS + 20);
  }

  function receive(event) {
    const update = JSON.parse(event.data);
    receivedAt = Date.now();
    newestPlan = update.plan;
    document.title = update.title;
    for (const part of main.querySelectorAll(":scope > div")) {
      if (!update.order.includes(part.id)) part.remove();
    }
    for (const id of update.order) {
      if (!byId(id)) main.append(Object.assign(document.createElement("div"), { id }));
    }
    for (const [id, html] of Object.entries(update.parts)) pending.set(id, html);
    paint();
  }

  function connect() {
    source?.close();
    source = null;
    if (document.hidden) return; // A hidden page costs the server nothing.
    connectedAt = Date.now();
    const own = (source = new EventSource(location.href));
    own.onmessage = receive;
    own.addEventListener("denied", () => location.reload());
    own.onerror = async () => {
      const wasRejected = own.readyState === EventSource.CLOSED;
      own.close();
      if (!wasRejected) return;
      const response = await fetch(location.href, { method: "HEAD" }).catch(() => null);
      if ([401, 404, 410].includes(response?.status)) location.reload();
    };
  }

  setInterval(() => {
    if (document.hidden) return;
    const isClosed = !source || source.readyState === EventSource.CLOSED;
    if (Date.now() - Math.max(connectedAt, receivedAt) > (isClosed ? RETRY_MS : SILENCE_MS)) connect();
    paint();
  }, 1000);
  document.addEventListener("visibilitychange", () => {
    connect();
    paint();
  });

  // Nothing moves between pressing a button and releasing it.
  main.addEventListener("pointerdown", (event) => (isPressing = Boolean(event.target.closest("button, a"))));
  for (const name of ["pointerup", "pointercancel", "dragend", "contextmenu", "blur"]) {
    addEventListener(name, () => setTimeout(() => (isPressing = false), 100));
  }

  main.addEventListener("click", ({ target }) => {
    if (target.id === "new-plan") {
      shownPlan = newestPlan;
      isPressing = false;
      settle();
      paint();
      byId("fix").scrollIntoView();
    } else if (target.id === "pause") setPaused(!isPaused);
  });

  function setPaused(value) {
    isPaused = value;
    byId("pause").textContent = value ? "Resume" : "Pause";
    byId("pause").classList.toggle("primary", value);
    if (!value) byId("lines").scrollTop = 0;
    paint();
  }

  let filterTimer = 0;
  function applyFilter() {
    const url = new URL(location.href);
    url.searchParams.set("filter", byId("filter").value);
    history.replaceState(null, "", url);
    setPaused(false);
    connect();
  }
  main.addEventListener("input", ({ target }) => {
    if (target.id !== "filter") return;
    clearTimeout(filterTimer);
    filterTimer = setTimeout(applyFilter, 300);
  });
  main.addEventListener("submit", (event) => {
    if (event.target.matches(".filter")) event.preventDefault();
  });

  connect();
})();
