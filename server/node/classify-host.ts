import { BlockList } from 'node:net'
import { lookUpName } from '../../transport/name-lookup.ts'

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4')
LOOPBACK.addAddress('::1', 'ipv6')
const WILDCARD = new BlockList()
WILDCARD.addAddress('0.0.0.0', 'ipv4')
WILDCARD.addAddress('::', 'ipv6')

/** Says what kind of address a host has on this machine. `unknown` means that its name does not resolve. */
export async function classifyHost(host: string): Promise<'loopback' | 'wildcard' | 'network' | 'unknown'> {
  const [found] = host === '' ? [] : await lookUpName(host).catch(() => [])
  if (found === undefined) return 'unknown'
  const family = found.family === 6 ? 'ipv6' : 'ipv4'
  if (WILDCARD.check(found.address, family)) return 'wildcard'
  return LOOPBACK.check(found.address, family) ? 'loopback' : 'network'
}
