/** Listens in the place of a process, with and without TLS, and records all that it is told. */
import { createPrivateKey } from 'node:crypto'
import { once } from 'node:events'
import { type AddressInfo, createServer, type Socket } from 'node:net'
import { connect, createSecureContext, TLSSocket } from 'node:tls'
import { onTestFinished } from 'vitest'
import type { Address } from '../../protocol/transport.ts'
import { ClusterCa } from '../../runtime/security/cluster-ca.ts'
import { ClusterSecret } from '../../runtime/security/secret.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'

/** A CA that no cluster has. */
export const FOREIGN_CA = new ClusterCa(new ClusterSecret(Buffer.from('the secret of an impostor')))

/**
 * Its certificate has the right name, and is signed by `FOREIGN_CA`.
 * @param relayTo - a real port with TLS, to which it passes each conversation on.
 * @param tls - another certificate and key, or an older version of TLS.
 */
export async function openImpostor(
  { host, port }: Address,
  relayTo?: Address,
  tls: TlsOptions & { maxVersion?: 'TLSv1.2' } = {},
) {
  const { cert = '', key = '', maxVersion } = { ...FOREIGN_CA.issue(host), ...tls }
  const secureContext = createSecureContext({
    cert: String(cert),
    key: String(key),
    ...(maxVersion && { maxVersion }),
  })
  const seen = { connections: 0, text: '' }
  const keep = (socket: Socket) => {
    sockets.add(socket)
    return socket.on('error', () => socket.destroy())
  }
  const sockets = new Set<Socket>()
  const server = createServer((raw) => {
    seen.connections++
    keep(raw).once('data', (first: Buffer) => {
      raw.pause().unshift(first)
      const socket = first[0] === 0x16 ? keep(new TLSSocket(raw, { isServer: true, secureContext })) : raw
      socket.on('data', (chunk: Buffer) => (seen.text += chunk.toString('latin1'))).resume()
      if (relayTo === undefined) return
      const real = keep(connect({ ...relayTo, rejectUnauthorized: false }))
      socket.pipe(real).pipe(socket)
    })
  })
  await once(server.listen(port, host), 'listening')
  const close = () => {
    server.close()
    for (const socket of sockets) socket.destroy()
  }
  onTestFinished(close)
  return { seen, close, address: { host, port: (server.address() as AddressInfo).port } }
}

/** Changes a bit of the private key. Its public part stays, so a server still loads it with the certificate. */
export function withWrongKey(real: TlsOptions): TlsOptions {
  const encoding = { type: 'sec1', format: 'der' } as const
  const key = createPrivateKey(String(real.key)).export(encoding)
  const insidePrivatePart = 20
  key.writeUInt8(key.readUInt8(insidePrivatePart) ^ 1, insidePrivatePart)
  return { ...real, key: createPrivateKey({ key, ...encoding }).export({ type: 'pkcs8', format: 'pem' }) }
}
