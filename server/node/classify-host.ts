import { lookup } from 'node:dns/promises'
import { BlockList } from 'node:net'

const LOOPBACK = new BlockList()
LOOPBACK.addSubnet('127.0.0.0', 8, 'ipv4')
LOOPBACK.addAddress('::1', 'ipv6')
const WILDCARD = new BlockList()
WILDCARD.addAddress('0.0.0.0', 'ipv4')
WILDCARD.addAddress('::', 'ipv6')

/** Says what kind of address a host has on this machine. `unknown` means that its name does not resolve. */
export async function classifyHost(host: string): Promise<'loopback' | 'wildcard' | 'network' | 'unknown'> {
  const found = host === '' ? null : await lookup(host).catch(() => null)
  if (found === null) return 'unknown'
  const family = found.family === 6 ? 'ipv6' : 'ipv4'
  if (WILDCARD.check(found.address, family)) return 'wildcard'
  return LOOPBACK.check(found.address, family) ? 'loopback' : 'network'
}
