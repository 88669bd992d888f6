/**
 * The cluster's own certificate authority. Its private key is derived from the secret, and is stored nowhere.
 * So every process with the secret signs its own certificate, without asking another one, and a new secret
 * means a new CA. This module is loaded on demand, because of the size of its library.
 */

import {
  createECDH,
  createHash,
  createPrivateKey,
  createPublicKey,
  generateKeyPairSync,
  type KeyObject,
  randomBytes,
  sign,
  X509Certificate,
} from 'node:crypto'
import { isIP } from 'node:net'
import { AsnConvert, OctetString } from '@peculiar/asn1-schema'
import * as x509 from '@peculiar/asn1-x509'
import { unbracketedHost } from '../../protocol/address.ts'
import { clusterCaName } from '../../transport/ca-fingerprint.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import type { ClusterSecret } from './secret.ts'

/**
 * A certificate is valid from 1970 until two years after it was signed. So a node whose clock is wrong by
 * less than two years still reaches the others, and `catenary health` can report that node.
 */
const NOT_BEFORE = new Date('1970-01-02T00:00:00Z')
const LIFETIME_MS = 730 * 86_400_000
/** The date that means "never" (RFC 5280 §4.1.2.5). A CA is in use for as long as its secret is. */
const NO_END = new Date('9999-12-31T23:59:59Z')

const ECDSA_WITH_SHA256 = '1.2.840.10045.4.3.2'
const COMMON_NAME = '2.5.4.3'

export class ClusterCa {
  /** The CA's certificate, in PEM. */
  readonly pem: string
  readonly #key: KeyObject
  readonly #keyId: Buffer
  readonly #name: x509.Name

  /** Keeps the certificate that came with the secret, if that has the right key. Otherwise it makes one. */
  constructor({ caSeed, tls }: Pick<ClusterSecret, 'caSeed' | 'tls'>) {
    this.#key = privateKeyFrom(caSeed)
    const publicKey = createPublicKey(this.#key)
    this.#keyId = keyIdOf(publicKey)
    this.#name = nameOf(clusterCaName(this.#keyId.toString('hex')))
    this.pem =
      tls?.ca && belongsTo(tls.ca, this.#key)
        ? tls.ca
        : this.#sign({ subject: this.#name, publicKey, notAfter: NO_END }, [
            critical(
              x509.id_ce_basicConstraints,
              new x509.BasicConstraints({ cA: true, pathLenConstraint: 0 }),
            ),
            critical(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.keyCertSign)),
          ])
  }

  /** Makes a new key, and a certificate for these names and addresses. In `cert`, the CA's own follows it. */
  issue(...hosts: readonly string[]): TlsOptions {
    const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
    const names = hosts.map(
      (host) =>
        new x509.GeneralName(isIP(host) === 0 ? { dNSName: host } : { iPAddress: withoutDottedPart(host) }),
    )
    const notAfter = new Date(Math.floor((Date.now() + LIFETIME_MS) / 1000) * 1000)
    const own = this.#sign({ subject: nameOf('Catenary node'), publicKey, notAfter }, [
      critical(x509.id_ce_basicConstraints, new x509.BasicConstraints()),
      critical(x509.id_ce_keyUsage, new x509.KeyUsage(x509.KeyUsageFlags.digitalSignature)),
      extension(x509.id_ce_extKeyUsage, new x509.ExtendedKeyUsage([x509.id_kp_serverAuth])),
      extension(x509.id_ce_subjectAltName, new x509.SubjectAlternativeName(names)),
    ])
    return { ca: this.pem, cert: own + this.pem, key: privateKey.export({ type: 'pkcs8', format: 'pem' }) }
  }

  #sign(
    { subject, publicKey, notAfter }: { subject: x509.Name; publicKey: KeyObject; notAfter: Date },
    extensions: readonly x509.Extension[],
  ): string {
    const algorithm = new x509.AlgorithmIdentifier({ algorithm: ECDSA_WITH_SHA256 })
    const keyIdentifier = new x509.KeyIdentifier(this.#keyId)
    const tbsCertificate = new x509.TBSCertificate({
      version: x509.Version.v3,
      serialNumber: Uint8Array.of(1, ...randomBytes(15)).buffer, // positive, and without a leading zero
      signature: algorithm,
      issuer: this.#name,
      validity: new x509.Validity({ notBefore: NOT_BEFORE, notAfter }),
      subject,
      subjectPublicKeyInfo: AsnConvert.parse(derOf(publicKey), x509.SubjectPublicKeyInfo),
      // Strict clients, such as Python 3.13, need the ids of both keys.
      extensions: new x509.Extensions([
        ...extensions,
        extension(x509.id_ce_subjectKeyIdentifier, new x509.SubjectKeyIdentifier(keyIdOf(publicKey))),
        extension(x509.id_ce_authorityKeyIdentifier, new x509.AuthorityKeyIdentifier({ keyIdentifier })),
      ]),
    })
    const signature = sign('sha256', Buffer.from(AsnConvert.serialize(tbsCertificate)), this.#key)
    const signatureValue = Uint8Array.from(signature).buffer
    const certificate = new x509.Certificate({
      tbsCertificate,
      signatureAlgorithm: algorithm,
      signatureValue,
    })
    return new X509Certificate(Buffer.from(AsnConvert.serialize(certificate))).toString()
  }
}

/** Makes a key of the curve P-256, which every TLS library has, from 32 unpredictable bytes. */
function privateKeyFrom(seed: Uint8Array): KeyObject {
  const scalar = Buffer.from(seed)
  scalar.writeUInt8(scalar.readUInt8(0) & 0x7f, 0) // it must be less than the order of the curve
  const curve = createECDH('prime256v1')
  curve.setPrivateKey(scalar)
  const point = curve.getPublicKey() // one byte for the format, then 32 bytes each for x and y
  const x = point.toString('base64url', 1, 33)
  const y = point.toString('base64url', 33)
  return createPrivateKey({
    format: 'jwk',
    key: { kty: 'EC', crv: 'P-256', d: scalar.toString('base64url'), x, y },
  })
}

/** Whether a text is an undamaged certificate of this key, signed by itself. */
function belongsTo(pem: string, key: KeyObject): boolean {
  try {
    const certificate = new X509Certificate(pem)
    return certificate.checkPrivateKey(key) && certificate.verify(certificate.publicKey)
  } catch {
    return false
  }
}

/** Writes an IPv6 address in hex alone, because the library misreads the form `::ffff:10.0.0.1`. */
const withoutDottedPart = (address: string): string =>
  isIP(address) === 6 ? unbracketedHost(new URL(`http://[${address}]`).hostname) : address

const derOf = (publicKey: KeyObject): Buffer => publicKey.export({ type: 'spki', format: 'der' })

/** Returns a key identifier, which has 160 bits (RFC 5280 §4.2.1.2). */
const keyIdOf = (publicKey: KeyObject): Buffer =>
  createHash('sha256').update(derOf(publicKey)).digest().subarray(0, 20)

function nameOf(commonName: string): x509.Name {
  const value = new x509.AttributeValue({ utf8String: commonName })
  const attribute = new x509.AttributeTypeAndValue({ type: COMMON_NAME, value })
  return new x509.Name([new x509.RelativeDistinguishedName([attribute])])
}

const extension = (extnID: string, value: unknown, isCritical = false) =>
  new x509.Extension({
    extnID,
    critical: isCritical,
    extnValue: new OctetString(AsnConvert.serialize(value)),
  })

const critical = (extnID: string, value: unknown) => extension(extnID, value, true)
