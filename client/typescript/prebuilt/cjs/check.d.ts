/** Throws if an option has an unknown name. */
export declare function checkOptions(options: unknown, known: ReadonlySet<string>): void;
/** Throws unless `value` is an object that has one of the given iterator symbols. Strings and bytes are rejected. */
export declare function checkIterable(field: string, value: unknown, ways: symbol[]): void;
/** Returns `value` if it is a number from `min` to `max`, and throws otherwise. */
export declare function checkNumber(field: string, value: unknown, min: number, max: number): number;
/** Returns `value` if it is an integer from `min` to `max`, and throws otherwise. */
export declare function checkInteger(field: string, value: unknown, min: number, max?: number): number;
/** Returns whether an optional flag is set. Other types than boolean are rejected, so that the string "false" does not count as true. */
export declare function checkFlag(field: string, value: unknown): boolean;
/** Returns `value` if it is a valid Unicode string of at most `maxBytes` bytes in UTF-8, and throws otherwise. */
export declare function checkText(field: string, value: unknown, maxBytes: number): string;
/** Returns the number of bytes that the text has in UTF-8. The text must be valid Unicode. */
export declare function utf8Length(text: string): number;
/** Like `instanceof Uint8Array`, but also true for arrays from another JavaScript realm, such as a test runner's sandbox. */
export declare function isBytes(value: unknown): value is Uint8Array;
export declare function typeName(value: unknown): string;
