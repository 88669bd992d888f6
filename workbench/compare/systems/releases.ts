/** The years in which versions of other projects' stores were released. Servers do not report them. */
import type { SystemDescription } from '../results.ts'
import { type ExecutableVersion, formatExecutableVersion } from './installed.ts'

const YEARS: Readonly<Record<string, number>> = {
  'etcd 3.4.23': 2022,
  'etcd 3.5.16': 2024,
  'etcd 3.5.30': 2026,
  'nats-server 2.9.10': 2022,
  'nats-server 2.10.27': 2025,
  'nats-server 2.15.1': 2026,
  'Redis 7.0.15': 2024,
  'Redis 8.0.0': 2025,
  'Redis 8.6.2': 2026,
  'Redis 8.8.0': 2026,
  'Valkey 9.1.0': 2026,
  'ZooKeeper 3.8.0': 2022,
  'ZooKeeper 3.9.3': 2024,
  'ZooKeeper 3.9.6': 2026,
}

/**
 * Returns the fields of a `SystemDescription` that name a release. The year is left out if it is not known.
 */
export function releaseVersionAndYear(
  product: string,
  version: ExecutableVersion | null,
): Pick<SystemDescription, 'version' | 'year'> {
  const name = `${product} ${formatExecutableVersion(version)}`
  const year = YEARS[name]
  return { version: name, ...(year !== undefined && { year }) }
}
