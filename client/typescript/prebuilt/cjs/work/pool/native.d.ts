/** The URL of this module. In a bundle, it is the bundle's URL or undefined. */
export declare const ownUrl: string | undefined;
export declare const importModule: (url: string) => Promise<unknown>;
