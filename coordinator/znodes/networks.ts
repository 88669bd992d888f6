/** Internet addresses in ACLs: `10.1.2.3`, `10.1.0.0/16`, `fe80::1`, `fd00::/8`. */

interface Network {
  /** The address: 4 bytes for IPv4, 16 for IPv6. */
  readonly bytes: readonly number[]
  /** The prefix length: how many leading bits of an address must match. */
  readonly bits: number
}

const IPV6_BYTES = 16
const IPV6_GROUP_BYTES = 2

/** Parses `address` or `address/bits`. Returns `null` for any other text. */
export function parseCidrNetwork(text: string): Network | null {
  const [address = '', bitsText, ...more] = text.split('/')
  const bytes = address.includes(':') ? ipv6Bytes(address) : ipv4Bytes(address)
  if (bytes === null || more.length > 0) return null
  const bitsMax = bytes.length * 8
  if (bitsText === undefined) return { bytes, bits: bitsMax }
  if (!/^\d{1,3}$/.test(bitsText)) return null
  const bits = Number(bitsText)
  return bits <= bitsMax ? { bytes, bits } : null
}

/** Whether `address` belongs to `network`, both as text. A malformed text matches only itself. */
export function isAddressInCidrNetwork(address: string, network: string): boolean {
  if (address === network) return true
  const parsedNetwork = parseCidrNetwork(network)
  const parsedAddress = parseCidrNetwork(address)
  if (
    parsedNetwork === null ||
    parsedAddress === null ||
    parsedAddress.bytes.length !== parsedNetwork.bytes.length
  )
    return false
  return parsedNetwork.bytes.every((byte, i) => {
    const bits = Math.min(8, Math.max(0, parsedNetwork.bits - i * 8))
    const mask = (0xff00 >> bits) & 0xff // the highest `bits` bits of a byte
    return (byte & mask) === ((parsedAddress.bytes[i] ?? 0) & mask)
  })
}

function ipv4Bytes(text: string): number[] | null {
  const parts = text.split('.')
  if (parts.length !== 4 || !parts.every((part) => /^\d{1,3}$/.test(part) && Number(part) <= 255)) return null
  return parts.map(Number)
}

function ipv6Bytes(text: string): number[] | null {
  const halves = text.split('::')
  if (halves.length > 2) return null
  // The bytes before and after `::`, which stands for zeros. `after` is undefined if there is no `::`.
  const [before, after] = halves.map(ipv6GroupBytes)
  if (before === undefined || before === null || after === null) return null
  const given = [...before, ...(after ?? [])]
  if (after === undefined) return given.length === IPV6_BYTES ? given : null
  if (given.length > IPV6_BYTES - IPV6_GROUP_BYTES) return null // `::` stands for at least one group
  return [...before, ...Array<number>(IPV6_BYTES - given.length).fill(0), ...after]
}

/** Converts colon-separated IPv6 groups to bytes. The last group may be an IPv4 address. */
function ipv6GroupBytes(text: string): number[] | null {
  const bytes: number[] = []
  if (text === '') return bytes
  const groups = text.split(':')
  for (const [i, group] of groups.entries()) {
    const ipv4 = i === groups.length - 1 ? ipv4Bytes(group) : null
    if (ipv4 !== null) bytes.push(...ipv4)
    else if (/^[0-9a-f]{1,4}$/i.test(group)) {
      const value = Number.parseInt(group, 16)
      bytes.push(value >> 8, value & 0xff)
    } else return null
  }
  return bytes
}
