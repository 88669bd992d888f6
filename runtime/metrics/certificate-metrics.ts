import { defineGauge, type MetricFamily } from './metric-page.ts'

export interface CertificateMetricsSource {
  /** The time until the certificate of this process expires, or null if the process uses no TLS. */
  readonly certificateSeconds: number | null
}

export const CERTIFICATE_METRICS: readonly MetricFamily<CertificateMetricsSource>[] = [
  defineGauge(
    'catenary_certificate_seconds',
    'Time until the certificate of this process expires; absent without TLS',
    ({ certificateSeconds }) => certificateSeconds,
  ),
]
