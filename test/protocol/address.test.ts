import { expect, test } from 'vitest'
import { formatAddress, formatRemoteAddress, parseHostPort } from '../../protocol/address.ts'

test('a formatted address can be parsed again', () => {
  for (const text of ['127.0.0.1:7001', 'host-7.example:1', '[::1]:65535', '[fe80::1%eth0]:2181']) {
    const address = parseHostPort(text)
    expect(address && formatAddress(address)).toBe(text)
  }
  expect(parseHostPort('[::1]:2181')).toEqual({ host: '::1', port: 2181 })
})

test('the port may be left out if there is a default', () => {
  expect(parseHostPort('[::1]', 2181)).toEqual({ host: '::1', port: 2181 })
  expect(parseHostPort('host', 2181)).toEqual({ host: 'host', port: 2181 })
  expect(parseHostPort('host')).toBeNull()
})

test.each(['', '::1:2181', '[::1', '::1]:1', '[]:1', 'host:', 'host:70000', 'host:1:2', ':1'])(
  'the malformed address %j is refused',
  (text) => {
    expect(parseHostPort(text)).toBeNull()
  },
)

test('an IPv4 client is shown with its IPv4 address, even at an IPv6 listener', () => {
  expect(formatRemoteAddress({ remoteAddress: '::ffff:10.0.0.1', remotePort: 5 })).toBe('10.0.0.1:5')
  expect(formatRemoteAddress({ remoteAddress: '::1', remotePort: 5 })).toBe('[::1]:5')
})
