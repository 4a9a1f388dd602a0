// Enrols this browser as an operator's device, signs it in, and sends the commands of the buttons.
// The routes are in device_routes.py, the buttons in controls.py, and all signatures in signing.js.
"use strict";

(() => {
  const POLL_MS = 1000;
  const REQUEST_TIMEOUT_MS = 20000;
  const OUTCOME_TIMEOUT_MS = 30000;
  const SUCCESS_SHOWN_MS = 15000;
  const MAX_SIGNATURES = 4; // A command is signed again if the epoch has changed in the meantime.
  const RECORDED = {
    approve: "The ledger recorded your approval.",
    reject: "The ledger recorded your rejection.",
    acknowledge: "The ledger recorded your acknowledgement. It lasts one hour.",
    freeze: "The ledger recorded the freeze.",
    mute: "The ledger recorded the mute.",
    unmute: "The ledger recorded the end of the mute.",
  };
  const LINK_PROBLEMS = {
    expired: "This link has expired, or it is not valid.",
    cancelled: "The enrolment was cancelled in the terminal.",
    used: "This link was already used. If that was not you, answer no in the terminal, or revoke the device.",
  };

  // Several instances can share one origin under different paths, and each has its own key.
  const HERE = new URL(".", location.href).pathname;
  const CURRENT = HERE.replace(/~[\da-f]{32}\/$/, "");
  const PENDING = `${CURRENT} pending`; // A key that was offered, until its first sign-in.

  // The cookie of a session is sent only below the session's secret path. Unlike a cookie, this
  // storage belongs to one port.
  const home = () => localStorage.getItem(CURRENT) ?? HERE;

  const signing = () => import("./signing.js");
  const sleep = (ms) => new Promise((resolve) => setTimeout(resolve, ms));

  function element(tag, text, className = "") {
    return Object.assign(document.createElement(tag), { textContent: text, className });
  }

  function button(text, className, onClick) {
    return Object.assign(element("button", text, className), { type: "button", onclick: onClick });
  }

  function row(...buttons) {
    const result = element("div", "", "buttons");
    result.append(...buttons);
    return result;
  }

  // Show a message above the page. A success disappears by itself, and any message with a tap.
  let reportTimer = 0;
  function report(text, outcome) {
    const result = document.getElementById("result");
    result.textContent = text;
    result.dataset.outcome = outcome;
    result.onclick = () => (result.textContent = "");
    clearTimeout(reportTimer);
    if (outcome === "recorded") reportTimer = setTimeout(result.onclick, SUCCESS_SHOWN_MS);
  }

  // --- Storage and requests ---------------------------------------------------------------------

  // Run one transaction on the stored keys, and return the result of the request that `use` makes.
  function withKeys(mode, use) {
    return new Promise((resolve, reject) => {
      const opening = indexedDB.open("incident-commander", 1);
      opening.onupgradeneeded = () => opening.result.createObjectStore("devices");
      opening.onerror = () => reject(opening.error);
      opening.onsuccess = () => {
        const transaction = opening.result.transaction("devices", mode);
        transaction.onabort = () => reject(transaction.error);
        try {
          const request = use(transaction.objectStore("devices"));
          transaction.oncomplete = () => resolve(request.result);
        } catch (error) {
          reject(error);
        }
        opening.result.close();
      };
    });
  }

  const load = (slot) => withKeys("readonly", (keys) => keys.get(slot));
  const store = (slot, device) => withKeys("readwrite", (keys) => keys.put(device, slot));

  // Send a GET, or a POST if there is a body. An error has the `status`, which is 0 without a response.
  async function call(route, body) {
    const post = { method: "POST", headers: { "Content-Type": "application/json" }, body: JSON.stringify(body) };
    const options = { ...(body ? post : {}), signal: AbortSignal.timeout(REQUEST_TIMEOUT_MS) };
    const response = await fetch(home() + route, options).catch(() => ({ status: 0, json: async () => null }));
    const fields = await response.json().catch(() => null);
    if (response.ok && fields) return fields;
    const fallback = response.status
      ? `The server responded with HTTP status ${response.status}.`
      : "There is no connection to the server.";
    const error = new Error(fields?.error || fallback);
    throw Object.assign(error, { status: response.status, signAgain: fields?.sign_again });
  }

  const isTemporary = (error) => error.status === 0 || error.status === 429 || error.status >= 500;

  // --- Signing in -------------------------------------------------------------------------------

  // Open a session with a stored key. Return the device, or null if this browser has no key.
  async function signIn() {
    let refusal = null;
    for (const slot of [PENDING, CURRENT]) {
      const device = await load(slot);
      if (!device) continue;
      const { challenge } = await call("device");
      const signature = await (await signing()).signLogin(device, location.origin, challenge);
      try {
        localStorage.setItem(CURRENT, (await call("device", { name: device.name, challenge, signature })).home);
      } catch (error) {
        if (error.status !== 401) throw error;
        refusal = error;
        continue;
      }
      if (slot === PENDING) {
        await withKeys("readwrite", (keys) => (keys.put(device, CURRENT), keys.delete(PENDING)));
      }
      return device;
    }
    if (refusal) throw refusal;
    return null;
  }

  // Give the browser its session on any page, such as the one behind a notification's link.
  async function signInIfNeeded() {
    if (document.querySelector("form[action=logout]")) localStorage.setItem(CURRENT, HERE);
    const hasKey = window.isSecureContext && ((await load(CURRENT)) || (await load(PENDING)));
    if (hasKey && !(await call("device")).is_signed_in) {
      await signIn();
      if (!(await call("device")).is_signed_in) {
        throw new Error("This browser did not keep the session. Allow cookies for this site.");
      }
    }
    if (home() !== HERE) location.replace(home() + location.href.slice((location.origin + HERE).length));
  }

  // --- Enrolment --------------------------------------------------------------------------------

  async function newKey() {
    if (!window.isSecureContext) {
      throw new Error(
        "This page is not served over HTTPS, so the browser cannot create a key. " +
          "Put a proxy with TLS in front of Incident Commander, and set public_url to its address.",
      );
    }
    try {
      return await (await signing()).createKey();
    } catch (error) {
      if (error.name !== "NotSupportedError") throw error;
      throw new Error("This browser cannot create an Ed25519 key. Update it, or use a current Chrome, Firefox or Safari.");
    }
  }

  async function enrol(show) {
    const fresh = await newKey();
    const { linkId, linkProof, comparisonCode, signClaim } = await signing();
    const encoded = location.hash.slice(1);
    if (!/^[\w-]{22}$/.test(encoded)) throw new Error("This link is incomplete. Open the whole link, with the part after #.");
    const secret = Uint8Array.from(atob(encoded.replace(/-/g, "+").replace(/_/g, "/")), (it) => it.charCodeAt(0));
    const link = await linkId(secret);
    const cannotStore = () => {
      throw new Error("This browser cannot store a key. Leave private browsing, and allow site data.");
    };

    let status = await call("enrol", { link });
    let device = await load(PENDING).catch(cannotStore); // A reloaded page continues with its key.
    if (status.stage === "waiting") {
      // Waiting for a tap keeps a link preview from using up the link.
      await new Promise((resolve) =>
        show(
          element("p", `This browser will sign commands for ${status.operator}, as the device ${status.name}.`),
          element("p", "Use the browser that opens the links in your notifications.", "hint"),
          row(button("Enrol this device", "primary", resolve)),
        ),
      );
      show(element("p", "Sending the public key…"));
      device = { ...fresh, name: status.name, operator: status.operator, cluster: status.cluster, counter: 0 };
      await store(PENDING, device).catch(cannotStore);
      navigator.storage?.persist?.();
    }

    for (let isCodeShown = false; ; await sleep(POLL_MS)) {
      const isOwn = device && status.public_key === device.publicKey;
      if (status.stage in LINK_PROBLEMS) throw new Error(LINK_PROBLEMS[status.stage]);
      if (status.public_key && !isOwn) throw new Error(LINK_PROBLEMS.used);
      try {
        if (status.stage === "enrolled") {
          if ((await signIn())?.publicKey === device.publicKey) break;
          continue;
        }
        // The claim is valid for one epoch, so each request renews it.
        const claim = await signClaim(device, status.epoch);
        const proof = await linkProof(secret, device.publicKey);
        const offer = { public_key: device.publicKey, epoch: status.epoch, claim, proof };
        status = await call("enrol", { link, offer });
      } catch (error) {
        // The web server learns of a new device slightly later than the engine.
        if (!isTemporary(error) && error.status !== 401) throw error;
      }
      if (!isCodeShown && status.public_key === device.publicKey) {
        isCodeShown = true;
        show(
          element("p", "Check that the terminal shows this code, and answer yes there."),
          Object.assign(element("h1", await comparisonCode(secret, device.publicKey)), { id: "code" }),
          element("p", "Keep this page open.", "hint"),
        );
      }
    }
    history.replaceState(null, "", "enrol");
    show(
      element("p", `The device ${device.name} is enrolled.`, "lead"),
      element("p", "A link in a notification now opens the incident with its buttons."),
      row(button("Open the overview", "primary", () => location.replace(home()))),
    );
  }

  // --- Commands ---------------------------------------------------------------------------------

  // Show the confirmation that follows `pressed`, and return whether the operator accepted it.
  function confirmed(pressed) {
    const confirmation = pressed.nextElementSibling;
    if (!confirmation?.matches(".confirmation")) return true;
    const dialog = element("dialog", "", "card");
    const cancel = Object.assign(button("Cancel", "", () => dialog.close()), { autofocus: true });
    // The same tap must not press both buttons, so the second one becomes active a moment later.
    const accept = button(pressed.textContent, pressed.className, () => dialog.close("yes"));
    accept.disabled = true;
    setTimeout(() => (accept.disabled = false), 500);
    dialog.append(...confirmation.cloneNode(true).childNodes, row(cancel, accept));
    document.body.append(dialog);
    dialog.showModal();
    dialog.scrollTop = 0;
    return new Promise((resolve) => {
      dialog.onclose = () => {
        dialog.remove();
        resolve(dialog.returnValue === "yes");
      };
    });
  }

  async function sign(action) {
    const values = await call("command").catch(async (error) => {
      if (error.status !== 401 || !(await signIn())) throw error;
      return call("command");
    });
    const device = await load(CURRENT);
    if (!device) throw new Error("This browser no longer has its key. Enrol it again.");
    // The actuator orders freezes by this number, so it follows the server's clock and not the phone's.
    device.counter = Math.max(device.counter + 1, values.now_ms);
    await store(CURRENT, device);
    const whole = { ...action, untilMs: values.acknowledge_until_ms, nowMs: values.now_ms };
    const payload = await (await signing()).signCommand(device, values.epoch, device.counter, whole);
    return { payload, id: `${device.name}-${device.counter}` };
  }

  // Send a signed command and report its outcome. Throw an error only if it had no effect.
  async function deliver({ payload, id }, success) {
    // Without a confirmation the command may still have arrived, so only its outcome counts.
    let problem = "";
    await call("command", { payload }).catch((error) => {
      if (error.status === 429 || !isTemporary(error)) throw error;
      problem = error.message;
    });
    report(`${problem} Waiting for the ledger…`, "pending");
    for (const end = Date.now() + OUTCOME_TIMEOUT_MS; Date.now() < end; ) {
      await sleep(POLL_MS / 2);
      const outcome = await call(`command?id=${encodeURIComponent(id)}`).catch((error) => {
        if (error.status === 409) throw error;
      });
      if (outcome?.recorded) return report(success, "recorded");
    }
    report(`${problem} The ledger has not confirmed the command. Check the current state before you try again.`, "unknown");
  }

  async function send(action) {
    report("Signing…", "pending");
    for (let signatures = 1; ; signatures++) {
      try {
        return await deliver(await sign(action), RECORDED[action.kind]);
      } catch (error) {
        if (!error.signAgain || signatures === MAX_SIGNATURES) return report(`Not recorded. ${error.message}`, "failed");
      }
      await sleep(POLL_MS);
    }
  }

  let isBusy = false;
  document.addEventListener("click", async (event) => {
    const pressed = event.target.closest("button[data-sign]");
    if (!pressed || isBusy) return;
    const { sign: kind, incident, attempt, plan, target, seconds } = pressed.dataset;
    isBusy = true;
    try {
      if (await confirmed(pressed)) await send({ kind, incident, attempt: Number(attempt), plan, target, seconds: Number(seconds) });
    } finally {
      isBusy = false;
    }
  });

  const { page } = document.body.dataset; // It is empty after signing out.
  if (page === "enrol") {
    const show = (...children) => document.getElementById("enrolment").replaceChildren(...children);
    addEventListener("hashchange", () => location.reload());
    enrol(show).catch((error) => show(element("p", error.message, "banner broken")));
  } else if (page && page !== "login") {
    signInIfNeeded().catch((error) => report(error.message, "failed"));
  }
})();
