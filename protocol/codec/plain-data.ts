/** Encodes plain objects, arrays, strings and numbers as MessagePack, for rare messages between servers. */
import { pack, unpack } from 'msgpackr'

export const encodePlainData = (data: unknown): Uint8Array => pack(data)

/** The bytes must come from `encodePlainData`, at a process that has logged in as a server. */
export const decodePlainData = (bytes: Uint8Array): unknown => unpack(bytes)
