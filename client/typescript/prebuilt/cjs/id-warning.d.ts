/** Warns, at most once a minute, that a packet was dropped because its id was used before. */
export declare class IdWarning {
    private nextAt;
    check({ repo, id, contentDiffers, withdrawn }: {
        repo: string;
        id: string;
        contentDiffers: boolean;
        withdrawn?: string;
    }): void;
}
