import { expect, test } from 'vitest'
import { formatAddress, formatRemoteAddress, parseHostPort } from '../../protocol/address.ts'

test('what is shown can be read again', () => {
  for (const text of ['127.0.0.1:7001', 'host-7.example:1', '[::1]:65535', '[fe80::1%eth0]:2181']) {
    const address = parseHostPort(text)
    expect(address && formatAddress(address)).toBe(text)
  }
  expect(parseHostPort('[::1]:2181')).toEqual({ host: '::1', port: 2181 })
})

test('a port may be left out where there is a usual one', () => {
  expect(parseHostPort('[::1]', 2181)).toEqual({ host: '::1', port: 2181 })
  expect(parseHostPort('host', 2181)).toEqual({ host: 'host', port: 2181 })
  expect(parseHostPort('host')).toBeNull()
})

test.each(['', '::1:2181', '[::1', '::1]:1', '[]:1', 'host:', 'host:70000', 'host:1:2', ':1'])(
  '%j is no address',
  (text) => {
    expect(parseHostPort(text)).toBeNull()
  },
)

test('a client of IPv4 is shown as one, also where the listener is one of IPv6', () => {
  expect(formatRemoteAddress({ remoteAddress: '::ffff:10.0.0.1', remotePort: 5 })).toBe('10.0.0.1:5')
  expect(formatRemoteAddress({ remoteAddress: '::1', remotePort: 5 })).toBe('[::1]:5')
})
