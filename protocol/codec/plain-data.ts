/** Encodes plain objects, arrays, strings and numbers as MessagePack, for messages inside the cluster. */
import { pack, RESET_BUFFER_MODE, unpack } from 'msgpackr'

/**
 * Returns a copy, so that msgpackr can use its buffer again. Otherwise it would fill one buffer after
 * another, each four times as large as the largest message so far, and only a full collection frees those.
 */
export const encodePlainData = (data: unknown): Uint8Array => new Uint8Array(pack(data, RESET_BUFFER_MODE))

/** The bytes must come from `encodePlainData`, at a process that has logged in as a server. */
export const decodePlainData = (bytes: Uint8Array): unknown => unpack(bytes)
