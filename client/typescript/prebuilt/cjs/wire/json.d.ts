import type { Content } from "./packet.js";
/** A value that is sent as JSON, in place of the content. */
export interface JsonContent {
    json: unknown;
}
/** The client adds this method to each packet. It is not part of `Packet`, because the tests of users implement that. */
export interface WithJson {
    /** Parses the content as JSON, or throws a SyntaxError. */
    json(): any;
}
/** Returns the content and the options of a call whose argument for the content may be `{ json, ...options }`. */
export declare function splitJson<Options>(body: Content | JsonContent, options: Options): [Content, Options];
/** Returns the content or else the encoded option `json`, and the other options. */
export declare function takeJson<Options>(content: Content | undefined, options: Options): [Content, Options];
