/** The paths of the live page that need its secret: the keys, with their grants and history, and the clients. */
import { parseKeyArgument, parsePrefixArgument } from '../../client/arguments.ts'
import { crashOnBug } from '../../client/crash-on-bug.ts'
import type { Client } from '../../client/index.ts'
import { StoreError } from '../../protocol/errors.ts'
import type { Key } from '../../protocol/ids.ts'
import { asError } from '../../runtime/as-error.ts'
import { type KeyCall, sendJson } from '../../server/http/call.ts'
import { gatewayOverClient, type KeyGateway } from '../../server/http/gateway.ts'
import { KeyApi } from '../../server/http/key-api.ts'
import { QueryParameters } from '../../server/http/request.ts'
import { sendFirstMembers } from './collection-members.ts'
import { type LiveActivity, type LiveKeyHistory, LOGIN_REFUSED_MESSAGE } from './snapshot.ts'
import type { ClientListenerAddresses, ClusterStatusPoller } from './status-poller.ts'

export interface StoreReports {
  /** Reads the clients and the mirrors of `catenary top`, and rejects if the command's user is not an admin. */
  readonly activity?: (addresses: ClientListenerAddresses) => Promise<LiveActivity>
  /** Reads the history of a key, and rejects with `FORBIDDEN` if the command's user is not an admin. */
  readonly history?: (client: Client, key: Key, signal: AbortSignal) => Promise<LiveKeyHistory>
  /** Returns the prefixes that the command's user may read, or null if no server names them. */
  readonly grantedPrefixes?: (addresses: ClientListenerAddresses) => Promise<readonly string[] | null>
}

export function createStoreApi(
  connect: (addresses: ClientListenerAddresses) => Promise<Client>,
  poller: ClusterStatusPoller,
  { activity, history, grantedPrefixes }: StoreReports,
): KeyApi {
  /** The read of the activity in progress. All viewers share it. */
  let readingActivity: Promise<LiveActivity> | null = null

  async function readActivity(): Promise<LiveActivity> {
    if (activity === undefined) throw new Error('this page cannot ask for the clients')
    readingActivity ??= activity(poller.clientAddresses).finally(() => {
      readingActivity = null
    })
    return readingActivity
  }

  /** A search of the whole log is costly, so it is made only for the keys that the cluster records. */
  async function readHistory(call: KeyCall): Promise<{ history: LiveKeyHistory | null }> {
    const key = parseKeyArgument(new QueryParameters(call.query, ['key']).bytes('key') ?? '')
    const options = poller.clusterOptions
    if (options === null) throw new Error('no server has reported the settings yet')
    const isRecorded = options.history?.some((prefix) => key.startsWith(parsePrefixArgument(prefix)))
    return { history: history && isRecorded ? await history(await call.client(), key, call.signal()) : null }
  }

  const gateway = gatewayOverClient(() => connect(poller.clientAddresses))
  return new KeyApi({
    gateway: explainingRefusedLogin(gateway, poller),
    confirmsStreams: true,
    routes: {
      '/live/members': sendFirstMembers,
      '/live/activity': jsonRoute(readActivity),
      '/live/history': jsonRoute(readHistory),
      '/live/grants': jsonRoute(async () => ({
        prefixes: (await grantedPrefixes?.(poller.clientAddresses)) ?? null,
      })),
    },
    onFault: crashOnBug,
  })
}

/** The reports come from the command line, where an operating error need not be a `StoreError`. */
const jsonRoute = (read: (call: KeyCall) => Promise<object>) => async (call: KeyCall) => {
  const result = await read(call).catch((error: unknown) => {
    throw error instanceof StoreError ? error : new StoreError('NOT_SERVING', asError(error).message)
  })
  sendJson(call.response, 200, result)
}

/**
 * The refused login is the command's, and not the browser's. So it must not become the status 401, at which
 * the browser blocks the page with a dialog that asks for a password.
 */
function explainingRefusedLogin(gateway: KeyGateway, poller: ClusterStatusPoller): KeyGateway {
  return {
    ...gateway,
    open(...args) {
      const caller = gateway.open(...args)
      const explain = (error: StoreError) => {
        const { code, outcome } = error
        const isRefused = code === 'UNAUTHENTICATED' || (code !== 'FORBIDDEN' && poller.last?.isLoginRefused)
        return isRefused
          ? new StoreError('NOT_SERVING', LOGIN_REFUSED_MESSAGE, { outcome })
          : caller.explain(error)
      }
      return { ...caller, explain }
    },
  }
}
