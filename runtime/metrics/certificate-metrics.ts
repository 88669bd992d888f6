import { defineGauge, type MetricFamily } from './metric-page.ts'

export interface CertificateMetricsSource {
  /** Time until the certificate of this process expires; null: it uses no TLS. */
  readonly certificateSeconds: number | null
}

export const CERTIFICATE_METRICS: readonly MetricFamily<CertificateMetricsSource>[] = [
  defineGauge(
    'catenary_certificate_seconds',
    'Time until the certificate of this process expires; absent without TLS',
    ({ certificateSeconds }) => certificateSeconds,
  ),
]
