/**
 * A bootstrap peer is a server of which the client knows only the address. The transport needs a name for it,
 * which is `@host:port`. No server's id begins with `@`.
 */

export const toBootstrapPeer = (address: string): string => `@${address}`

/** Returns the address of a bootstrap peer, or the id of any other peer. */
export const describePeer = (peer: string): string => peer.replace(/^@/, '')
