import { get as httpGet } from 'node:http'
import { Agent, get as httpsGet } from 'node:https'
import { isIP } from 'node:net'
import { basename } from 'node:path'
import { text } from 'node:stream/consumers'
import { type CoordinatorStatus, coordinatorStatusSchema } from '../../../coordinator/process/status.ts'
import { formatAddress } from '../../../protocol/address.ts'
import { parseJsonWithSchema } from '../../../protocol/json.ts'
import { type DataServerStatus, dataServerStatusSchema } from '../../../protocol/status.ts'
import type { ClusterSecret } from '../../../runtime/security/secret.ts'
import { buildClusterMemberAuthHeader } from '../../../transport/basic-authorization.ts'
import type { NodePorts } from '../node-directory.ts'
import { LocalProcess, type LocalProcessOptions } from './local-process.ts'

export interface StoreProcessOptions extends LocalProcessOptions {
  /** The data directory. */
  readonly path: string
  readonly logFile: string
  readonly host: string
  /** The IP address of `host`, if the lookup of that name may fail. Default: `host`. */
  readonly address?: string
  readonly ports: NodePorts
  /** Returns the cluster's secret, or null if it has none. A secret with certificates turns TLS on. */
  readonly readSecret: () => ClusterSecret | null
}

export type Flags = Readonly<Record<string, string | number | true | undefined>>

const ANSWER_TIMEOUT_MS = 3000
/** Reuses connections, because a TLS handshake for each request would distort the server's CPU time. */
const agent = new Agent({ keepAlive: true })

/** A child process that is a part of a store: a whole node, or a separate data server or coordinator. */
export class StoreProcess extends LocalProcess<StoreProcessOptions> {
  get name(): string {
    return basename(this.options.path)
  }

  /** Returns `host:port`. */
  addressOf(port: keyof NodePorts): string {
    return formatAddress({ host: this.options.host, port: this.options.ports[port] })
  }

  /** Returns the body of an http page, whatever its status is. Returns null if nothing answers in time. */
  async page(port: 'http-port' | 'coordinator-http-port', path: string): Promise<string | null> {
    const { host, address = host, ports, readSecret } = this.options
    try {
      const secret = readSecret()
      const options = {
        host: address,
        port: ports[port],
        path,
        ...(secret?.tls && { agent, ca: secret.tls.ca ?? [] }),
        ...(isIP(host) === 0 && { servername: host }),
        ...(secret !== null && { headers: { authorization: buildClusterMemberAuthHeader(secret) } }),
        signal: AbortSignal.timeout(ANSWER_TIMEOUT_MS),
      }
      const get = secret?.tls ? httpsGet : httpGet
      return await new Promise((resolve, reject) => {
        get(options, (response) => resolve(text(response))).on('error', reject)
      })
    } catch {
      return null
    }
  }

  /** Returns null if the data server does not answer. */
  async status(): Promise<DataServerStatus | null> {
    return parseJsonWithSchema(dataServerStatusSchema, (await this.page('http-port', '/status')) ?? '')
  }

  /** Returns null if no coordinator answers. */
  async coordinatorStatus(): Promise<CoordinatorStatus | null> {
    const page = await this.page('coordinator-http-port', '/status')
    return parseJsonWithSchema(coordinatorStatusSchema, page ?? '')
  }
}

/** Turns flags into `--name value` arguments. `true` gives only `--name`, and `undefined` is left out. */
export const toFlags = (flags: Flags): string[] =>
  Object.entries(flags).flatMap(([name, value]) => {
    if (value === undefined) return []
    return value === true ? [`--${name}`] : [`--${name}`, `${value}`]
  })
