/** The options of a process that listens on an address other than the one that it advertises. */
import { PORT_MAX, unbracketedHost } from '../../protocol/address.ts'
import type { Binding } from '../../runtime/binding.ts'
import { stringOption } from './option-kinds.ts'
import { UsageError } from './parse-values.ts'
import { splitCommaList } from './shared-options.ts'

export const bindOptions = {
  bind: stringOption(
    'Address to listen on behind NAT, docker -p or a tunnel, such as 0.0.0.0. Default: the advertised host',
  ),
  'bind-ports': stringOption(
    'Ports to listen on where they differ from the advertised ones, as advertised:bound, comma-separated',
  ),
} as const

/** @throws {UsageError} if the address is empty, or a pair of ports is invalid or repeats a port. */
export function parseBindOptions(args: {
  readonly bind?: string | undefined
  readonly 'bind-ports'?: string | undefined
}): Binding {
  if (args.bind === '') throw new UsageError('--bind: name an address, such as 0.0.0.0')
  const ports = new Map<number, number>()
  for (const pair of splitCommaList(args['bind-ports'] ?? '')) {
    const [advertised = 0, bound = 0] = /^\d+:\d+$/.test(pair) ? pair.split(':').map(Number) : []
    if (![advertised, bound].every((port) => port >= 1 && port <= PORT_MAX))
      throw new UsageError(`--bind-ports: "${pair}" is not advertised:bound, for example 17001:7001`)
    if (ports.has(advertised) || [...ports.values()].includes(bound))
      throw new UsageError(`--bind-ports: "${pair}" repeats a port of an earlier pair`)
    ports.set(advertised, bound)
  }
  return { host: args.bind === undefined ? null : unbracketedHost(args.bind), ports }
}
