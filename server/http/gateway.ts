/** How the handlers reach the store. A data server has its own gateway, and other processes use a client. */
import type { Client, PutOptions, WriteOutcome } from '../../client/index.ts'
import type { Principal } from '../../protocol/access.ts'
import { StoreError } from '../../protocol/errors.ts'
import { explainEndedCall, notServingError } from '../../runtime/ended-calls.ts'

export interface KeyGateway {
  /** Call it when a request arrives. `principal` is set later, once the request has logged in. */
  open(client: { principal: Principal | null; whyEnding(): string | null }, isStream: boolean): KeyCaller
  /** Ends all calls that are under way. */
  close(): Promise<void>
}

export interface KeyCaller {
  /**
   * Returns the native client for reads, which is shared with other calls.
   * @throws {StoreError} `NOT_SERVING`: the cluster cannot be reached from here now.
   */
  client(): Promise<Client>
  /** Puts a value, or deletes the key if the value is null. The write happens at most once. */
  write(
    key: Buffer,
    value: Buffer | null,
    options: PutOptions & { signal: AbortSignal },
  ): Promise<WriteOutcome>
  /** Returns the error that the caller should get for a failed call. */
  explain(error: StoreError): StoreError
}

/** @param connect - is called when the client is first needed, and again after it has failed. */
export function gatewayOverClient(connect: () => Promise<Client>): KeyGateway {
  let connecting: Promise<Client> | null = null
  return {
    open({ whyEnding }) {
      const client = async () => {
        const why = whyEnding()
        if (why !== null) throw notServingError(why)
        connecting ??= connect().catch((error: Error) => {
          connecting = null
          throw new StoreError('NOT_SERVING', error.message)
        })
        return connecting
      }
      return {
        client,
        write: async (key, value, options) =>
          value === null ? (await client()).delete(key, options) : (await client()).put(key, value, options),
        explain: (error) => explainEndedCall(error, whyEnding),
      }
    },
    close: async () => (await connecting?.catch(() => null))?.close({ timeoutMs: 0 }),
  }
}
