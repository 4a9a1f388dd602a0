// A device's key, and everything that the key signs. The counterparts in Python are
// engine/core/codec.py, engine/core/signing.py and engine/stream/devices.py.
//
// No function here signs bytes that a caller supplies. Each builds its message from checked fields.

const utf8 = (text) => new TextEncoder().encode(text);
const join = (parts) => Uint8Array.from(parts.flatMap((part) => [...part]));

export const toHex = (bytes) => [...bytes].map((it) => it.toString(16).padStart(2, "0")).join("");

export function fromHex(hex, size) {
  if (typeof hex !== "string" || hex.length !== 2 * size || /[^0-9a-f]/.test(hex)) {
    throw new TypeError(`expected ${size} bytes in hexadecimal`);
  }
  return Uint8Array.from(hex.match(/../g), (it) => parseInt(it, 16));
}

function text(value) {
  if (typeof value !== "string" || !value) throw new TypeError("expected a text");
  return value;
}

function count(value) {
  if (!Number.isSafeInteger(value) || value < 0) throw new TypeError("expected a whole number");
  return value;
}

// --- The canonical encoding: MessagePack, always in the shortest form ---------------------------

function bigEndian(number, size) {
  const bytes = new Uint8Array(8);
  new DataView(bytes.buffer).setBigUint64(0, BigInt(number));
  return bytes.subarray(8 - size);
}

// Return the shortest header for a number or length. `markers` are those for 1, 2, 4 and 8 bytes.
function header(number, inlineMarker, inlineLimit, markers) {
  if (number < inlineLimit) return [inlineMarker | number];
  const index = markers.findIndex((marker, i) => marker && number < 256 ** (2 ** i));
  return [markers[index], ...bigEndian(number, 2 ** index)];
}

// Encode a value. An object's fields are written in their order, which must be that of Python's struct.
export function encode(value) {
  if (typeof value === "boolean") return Uint8Array.of(value ? 0xc3 : 0xc2);
  if (typeof value === "number") return join([header(count(value), 0, 128, [0xcc, 0xcd, 0xce, 0xcf])]);
  if (typeof value === "string") {
    const bytes = utf8(value);
    return join([header(bytes.length, 0xa0, 32, [0xd9, 0xda, 0xdb]), bytes]);
  }
  if (value instanceof Uint8Array) return join([header(value.length, 0, 0, [0xc4, 0xc5, 0xc6]), value]);
  if (Array.isArray(value)) {
    return join([header(value.length, 0x90, 16, [0, 0xdc, 0xdd]), ...value.map(encode)]);
  }
  const fields = Object.entries(value);
  return join([header(fields.length, 0x80, 16, [0, 0xde, 0xdf]), ...fields.flat().map(encode)]);
}

async function digest(domain, ...parts) {
  const framed = [utf8(domain), ...parts].flatMap((part) => [bigEndian(part.length, 8), part]);
  return new Uint8Array(await crypto.subtle.digest("SHA-256", join(framed)));
}

// --- The key and its signatures -----------------------------------------------------------------

// Create a key whose private half no script can read.
export async function createKey() {
  const pair = await crypto.subtle.generateKey("Ed25519", false, ["sign", "verify"]);
  const publicKey = new Uint8Array(await crypto.subtle.exportKey("raw", pair.publicKey));
  return { privateKey: pair.privateKey, publicKey: toHex(publicKey) };
}

async function sign(device, domain, payload) {
  const framed = join([utf8(`incident-commander/1/${domain}\0`), payload]);
  return new Uint8Array(await crypto.subtle.sign("Ed25519", device.privateKey, framed));
}

export async function signClaim(device, epoch) {
  const claim = [fromHex(device.cluster, 32), count(epoch), text(device.name), fromHex(device.publicKey, 32)];
  return toHex(await sign(device, "claim", encode(claim)));
}

export async function signLogin(device, origin, challenge) {
  const login = [fromHex(device.cluster, 32), text(device.name), text(origin), fromHex(challenge, 32)];
  return toHex(await sign(device, "web-login", encode(login)));
}

function operation(command, action) {
  switch (action.kind) {
    case "approve":
    case "reject":
      return {
        type: "plan-approved",
        command,
        incident: text(action.incident),
        attempt: count(action.attempt),
        plan: fromHex(action.plan, 32),
        approved: action.kind === "approve",
      };
    case "acknowledge":
      return { type: "acknowledged", command, incident: text(action.incident), until_ms: count(action.untilMs) };
    case "freeze":
      return { type: "frozen", command };
    case "mute": // The encoding omits default values.
      return {
        type: "muted",
        command,
        target: text(action.target),
        ...(count(action.seconds) && { until_ms: count(action.nowMs + 1000 * action.seconds) }),
      };
    case "unmute":
      return { type: "unmuted", command, target: text(action.target) };
    default:
      throw new TypeError(`a device cannot sign ${action.kind}`);
  }
}

// Return the signed submission of one action, in hexadecimal.
export async function signCommand(device, epoch, counter, action) {
  const name = text(device.name);
  const operations = [operation(`${name}-${count(counter)}`, action)];
  const submission = encode([fromHex(device.cluster, 32), count(epoch), name, counter, operations]);
  return toHex(encode([submission, await sign(device, "submission", submission)]));
}

// --- The enrolment link -------------------------------------------------------------------------

export const linkId = async (secret) => toHex(await digest("device-link", secret));

export async function linkProof(secret, publicKey) {
  const key = await crypto.subtle.importKey("raw", secret, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
  return toHex(new Uint8Array(await crypto.subtle.sign("HMAC", key, fromHex(publicKey, 32))));
}

export async function comparisonCode(secret, publicKey) {
  const hash = await digest("device-code", secret, fromHex(publicKey, 32));
  const digits = String(parseInt(toHex(hash.subarray(0, 6)), 16) % 1e8).padStart(8, "0");
  return `${digits.slice(0, 4)} ${digits.slice(4)}`;
}
