/** The http listener of a gateway: its health and its metrics. */
import type { Address } from '../../protocol/transport.ts'
import { type HttpListener, openHttpListener } from '../../runtime/http/listener.ts'
import {
  defineCounter,
  defineGauge,
  type MetricFamily,
  PrometheusMetricsPage,
} from '../../runtime/metrics/metric-page.ts'
import type { NatsGateway, NatsGatewayStatus } from './gateway.ts'

const METRIC_FAMILIES: readonly MetricFamily<NatsGatewayStatus>[] = [
  defineGauge('catenary_ready', '1 if /readyz answers 200', ({ connected }) => (connected ? 1 : 0)),
  defineGauge('catenary_gateway_pending', 'Requests that are not answered yet', ({ atWork }) => atWork),
  defineCounter('catenary_gateway_answered_total', 'Successful requests', ({ answered }) => answered),
  defineCounter('catenary_gateway_failed_total', 'Requests answered with an error', ({ failed }) => failed),
]

export const createGatewayMetricsPage = (readStatus: () => NatsGatewayStatus) =>
  new PrometheusMetricsPage(METRIC_FAMILIES, readStatus)

/** @throws if the port is in use. */
export function openGatewayHttpListener(
  gateway: Pick<NatsGateway, 'status' | 'subjects'>,
  listen: Address,
): Promise<HttpListener> {
  return openHttpListener({
    ...listen,
    status: () => ({ subjects: gateway.subjects, ...gateway.status() }),
    unhealthy: () => null, // always healthy: a bug would end the process
    unready: () => (gateway.status().connected ? null : 'no broker is connected'),
    metrics: createGatewayMetricsPage(() => gateway.status()),
  })
}
