// Malicious inputs that the console must show as plain text. If the page runs one, it violates the security policy, and the test fails.

export const markup = `<img src=x onerror=alert(1)><script>alert(2)</script>"'&amp;`;
export const shell = "$(touch pwned) `id` ; it's \\ !*";

/** Contains an escape sequence, a bell, a right-to-left override and a zero-width space. The console shows it as `controlsShown`. */
export const controls = "\u001b[31m\u0007\u202egnp.exe\u200b";
export const controlsShown = "\\x1b[31m\\x07\\u{202e}gnp.exe\\u{200b}";

export const german = "Donaudampfschifffahrtsgesellschaft/Rindfleischetikettierungsüberwachungsaufgabenübertragung";
export const chinese = "支付平台/订单服务-华东区域";
export const long = `acme/${"a-very-long-name-".repeat(25)}end`;

/** A repository name with every kind of hostile text except ASCII control characters, which the node refuses in names. */
export const repo = `${markup}/${shell}?#%2F\u200b\u202egnp.exe`;
export const repoShown = `${markup}/${shell}?#%2F\\u{200b}\\u{202e}gnp.exe`;

/** A shorter hostile name, because a group's name is limited to 128 bytes. */
export const group = `<img src=x onerror=alert(1)> it's $(id) \u202egnp.exe`;
export const groupShown = `<img src=x onerror=alert(1)> it's $(id) \\u{202e}gnp.exe`;

/** Hostile text for errors, metadata and contents. */
export const text = `${markup} ${shell} ${controls} ${chinese}`;
export const textShown = `${markup} ${shell} ${controlsShown} ${chinese}`;
