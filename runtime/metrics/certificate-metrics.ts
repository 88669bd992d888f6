import { type Family, gauge } from './metric-page.ts'

export interface CertificateView {
  /** Time until the certificate of this process expires; null: it uses no TLS. */
  readonly certificateSeconds: number | null
}

export const CERTIFICATE_FAMILIES: readonly Family<CertificateView>[] = [
  gauge(
    'catenary_certificate_seconds',
    'Time until the certificate of this process expires; absent without TLS',
    ({ certificateSeconds }) => certificateSeconds,
  ),
]
