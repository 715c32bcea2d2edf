/** Throws if an option has an unknown name. */
export declare function checkOptions(options: unknown, known: ReadonlySet<string>): void;
/** Throws unless the value has one of the iterator symbols in `ways`. Strings and bytes are rejected, because they are not lists of packets. */
export declare function checkIterable(field: string, value: unknown, ways: symbol[]): void;
/** Returns value if it is a number from min to max. */
export declare function checkNumber(field: string, value: unknown, min: number, max: number): number;
/** Returns value if it is a whole number from min to max. */
export declare function checkInteger(field: string, value: unknown, min: number, max?: number): number;
/** Returns whether an optional flag is set. Other types than boolean are rejected, so that the string "false" does not count as true. */
export declare function checkFlag(field: string, value: unknown): boolean;
/** Returns value if it is a string that UTF-8 can represent in at most maxBytes. */
export declare function checkText(field: string, value: unknown, maxBytes: number): string;
/** The size of well-formed text in UTF-8. */
export declare function utf8Length(text: string): number;
/** Like `instanceof Uint8Array`, but also true for arrays from another JavaScript realm, such as a test runner's sandbox. */
export declare function isBytes(value: unknown): value is Uint8Array;
export declare function typeName(value: unknown): string;
