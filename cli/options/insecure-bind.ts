/** A process without logins listens only on loopback, unless the operator overrides that. */

import { BlockList } from 'node:net'
import { unbracketedHost } from '../../protocol/address.ts'
import { lookUpName } from '../../transport/name-lookup.ts'
import { flagOption } from './option-kinds.ts'
import { UsageError } from './parse-values.ts'

export const allowInsecureBindOption = {
  insecure: flagOption(
    'Listen on addresses other than loopback, although everybody may do everything without --secret-file',
  ),
} as const

interface BindArguments {
  readonly insecure: boolean
  readonly bind?: string | undefined
  readonly 'secret-file'?: string | undefined
  readonly 'tls-mutual'?: boolean | undefined
}

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4')
LOOPBACK.addAddress('::1', 'ipv6')

/**
 * Refuses to listen on an address that other machines can reach, unless clients must log in.
 * @param host - an address or a host name. All addresses of a name are checked.
 * @param option - the option that gave `host`, for the error message.
 * @throws {UsageError} if other machines would get full access.
 * @example
 * await refuseInsecureBind(args, args.host, '--host')
 */
export async function refuseInsecureBind(args: BindArguments, host: string, option: string): Promise<void> {
  if (args.insecure || args['secret-file'] !== undefined || args['tls-mutual'] === true) return
  // A loopback `--bind` address is not enough, because a tunnel may forward a public `host` to it.
  const isBindPublic = args.bind !== undefined && !(await isLoopback(unbracketedHost(args.bind)))
  if (!isBindPublic && (await isLoopback(host))) return
  throw new UsageError(
    `${isBindPublic ? `--bind ${args.bind}` : `${option} ${host}`}: anyone who can reach that address could read, change and delete everything. Give --secret-file FILE (\`catenary secret\` makes one), ` +
      'or listen on 127.0.0.1; --insecure listens there anyway',
  )
}

async function isLoopback(host: string): Promise<boolean> {
  if (host === '') return false // Node.js listens on all addresses if the host is empty
  // An unknown name passes as loopback. The name at which a process listens has resolved by now.
  const addresses = await lookUpName(host).catch(() => [])
  return addresses.every(({ address, family }) => LOOPBACK.check(address, family === 6 ? 'ipv6' : 'ipv4'))
}
