/** A byte array that is backed by a plain ArrayBuffer, because Blob requires that kind of buffer. */
export type Bytes = Uint8Array<ArrayBuffer>;

export function fromBase64(text: string): Bytes {
  const binary = atob(text);
  const bytes = new Uint8Array(binary.length);
  for (let i = 0; i < binary.length; i++) bytes[i] = binary.charCodeAt(i);
  return bytes;
}

export function toBase64(bytes: Bytes): string {
  let binary = "";
  for (let at = 0; at < bytes.length; at += 8192) binary += String.fromCharCode(...bytes.subarray(at, at + 8192));
  return btoa(binary);
}

/** Saves data as a download. The generic MIME type prevents the browser from displaying the data as a page. */
export function save(name: string, parts: BlobPart[]): void {
  const href = URL.createObjectURL(new Blob(parts, { type: "application/octet-stream" }));
  Object.assign(document.createElement("a"), { href, download: name.replace(/[^\p{L}\p{N}.]+/gu, "-").slice(-100) }).click();
  setTimeout(() => URL.revokeObjectURL(href), 60_000);
}
