import { parseConditionOptions, parseExpiryOptions, parseKeyArgument } from '../../../client/arguments.ts'
import { Client } from '../../../client/client.ts'
import type { ClientEngine } from '../../../client/engine.ts'
import { errorIfCommandRefused, toWriteOutcome } from '../../../client/results.ts'
import type { WriteCommand, WriteResult } from '../../../protocol/commands.ts'
import type { KeyGateway } from '../../http/gateway.ts'
import { type ForwardingOptions, Gateway } from '../clients/gateway.ts'
import { LOCAL_REQUEST_DEADLINE_MS } from '../clients/local-calls.ts'
import type { DataServer } from '../data-server.ts'

/** Gives the HTTP port its way through `Gateway`, in the terms of the client library. */
export function createKeyGateway(server: DataServer, forwarding: ForwardingOptions): KeyGateway {
  // One write sends a page to every stream, which would delay the requests in the same forwarder.
  const [forRequests, forStreams] = [new Gateway(server, forwarding), new Gateway(server, forwarding)]
  const clients = new WeakMap<ClientEngine, Client>()
  const newClient = (engine: ClientEngine) =>
    new Client({ engine, timeoutMs: LOCAL_REQUEST_DEADLINE_MS, readPolicy: 'spread' })
  return {
    open(client, isStream) {
      const gateway = isStream ? forStreams : forRequests
      const caller = gateway.open(client)
      return {
        client: async () => clients.getOrInsertComputed(await gateway.forwarderForReads(caller), newClient),
        async write(keyBytes, value, options) {
          const [key, condition] = [parseKeyArgument(keyBytes), parseConditionOptions(options)]
          const command: WriteCommand =
            value === null
              ? { type: 'delete', key, condition }
              : { type: 'put', key, value, expiry: parseExpiryOptions(options), condition }
          const result = await new Promise<WriteResult>((done, failed) =>
            gateway.forwardWrite(caller, command, { done, failed, signal: options.signal }),
          )
          const refusal = errorIfCommandRefused(result)
          if (refusal !== null) throw refusal
          return toWriteOutcome(result)
        },
        explain: (error) => gateway.explain(caller, error),
      }
    },
    close: async () => void (await Promise.all([forRequests.close(), forStreams.close()])),
  }
}
