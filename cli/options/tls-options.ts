/**
 * TLS options for servers and for commands. They name files, because a key on the command line would be
 * visible to everybody.
 */

import type { UrlTlsOptions } from '../../client/url.ts'
import type { TlsFilePaths } from '../../runtime/security/tls.ts'
import { isClusterMemberCertificate, MEMBER_CERTIFICATE_OU } from '../../transport/certificates.ts'
import type { TlsOptions } from '../../transport/tls-options.ts'
import { inHelpGroup, TLS_OPTION_GROUP } from './option-groups.ts'
import { flagOption, stringOption } from './option-kinds.ts'
import { readFileNamedByOption, UsageError } from './parse-values.ts'

export const serverTlsOptions = inHelpGroup(TLS_OPTION_GROUP, {
  'tls-cert': stringOption(
    'File with the certificate of this process and its chain, in PEM. All ports and links then use TLS. Read again at SIGHUP',
  ),
  'tls-key': stringOption('File with the key of --tls-cert, in PEM'),
  'tls-ca': stringOption('File with the CA of the other processes’ certificates, in PEM'),
  'tls-mutual': flagOption('Every client needs a certificate that is signed by --tls-ca'),
})

export const clientTlsOptions = inHelpGroup(TLS_OPTION_GROUP, {
  'tls-ca': stringOption('Use TLS: file with the CA of the servers’ certificates, in PEM'),
  'tls-cert': stringOption(
    'With --tls-ca: file with our certificate, for servers that ask for one (--tls-mutual)',
  ),
  'tls-key': stringOption('With --tls-ca: file with the key of --tls-cert'),
})

export interface TlsArguments {
  readonly 'tls-cert'?: string | undefined
  readonly 'tls-key'?: string | undefined
  readonly 'tls-ca'?: string | undefined
}

/**
 * Returns the paths of a server's TLS files, or null if TLS is off.
 * @throws {UsageError} if a TLS option is given without both `--tls-cert` and `--tls-key`.
 */
export function parseServerTlsOptions(
  args: TlsArguments & { readonly 'tls-mutual': boolean },
): TlsFilePaths | null {
  const { 'tls-cert': cert, 'tls-key': key, 'tls-ca': ca = null, 'tls-mutual': mutual } = args
  checkCertAndKeyGivenTogether(args)
  if (cert !== undefined && key !== undefined) return { cert, key, ca, mutual }
  if (ca !== null || mutual)
    throw new UsageError(
      '--tls-ca and --tls-mutual need the certificate of this process: --tls-cert and --tls-key',
    )
  return null
}

/**
 * Reads the TLS files of a command. Without `ca`, the command trusts the authorities that Node.js trusts.
 * @param options.hasSecret - whether the command has the cluster's secret.
 * @throws {UsageError} if only one of `cert` and `key` is given, or a file cannot be read.
 */
export function loadClientTls(
  { ca, cert, key, servername, fingerprint }: UrlTlsOptions,
  { hasSecret }: { readonly hasSecret: boolean },
): TlsOptions {
  checkCertAndKeyGivenTogether({ 'tls-cert': cert, 'tls-key': key })
  const certAndKey =
    cert === undefined || key === undefined
      ? null
      : { cert: readFileNamedByOption('--tls-cert', cert), key: readFileNamedByOption('--tls-key', key) }
  // Instead of the cluster's secret, a command can use a *member certificate* (OU=member), which is issued
  // for a process of the cluster. It then connects only to processes that also have such a certificate.
  const usesMemberCertificate = certAndKey !== null && !hasSecret && isMemberCertificate(certAndKey.cert)
  return {
    ...(ca !== undefined && { ca: readFileNamedByOption('--tls-ca', ca) }),
    ...certAndKey,
    ...(servername !== undefined && { servername }),
    ...(fingerprint !== undefined && { fingerprint }),
    ...(usesMemberCertificate && { unit: MEMBER_CERTIFICATE_OU }),
  }
}

export function checkCertAndKeyGivenTogether({ 'tls-cert': cert, 'tls-key': key }: TlsArguments): void {
  if ((cert === undefined) !== (key === undefined))
    throw new UsageError('--tls-cert and --tls-key must be given together')
}

/** Whether the content of `--tls-cert` is a certificate that was issued for a process of the cluster. */
function isMemberCertificate(pem: string): boolean {
  try {
    return isClusterMemberCertificate(pem)
  } catch (error) {
    throw new UsageError(`--tls-cert holds no certificate: ${(error as Error).message}`)
  }
}
