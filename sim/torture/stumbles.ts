import type { LocalCluster } from '../local-cluster/local-cluster.ts'

/**
 * Finds output of processes that reports a bug: a line of pino's level 60, or anything that is no log line at
 * all, such as a stack trace.
 *
 * @param metFullDisks - processes that have met a full disk. Messages of libraries about that, and a start
 * that is refused because of it, are right.
 */
export function findStumbles(cluster: LocalCluster, metFullDisks: ReadonlySet<string>): string[] {
  return cluster.processes.flatMap(({ name, output }) => {
    const isBad = metFullDisks.has(name) ? isFatal : (line: string) => isFatal(line) || isForeign(line)
    const bad = output.split('\n').find(isBad)
    return bad === undefined ? [] : [`${name} stumbled: ${bad.slice(0, 500)}`]
  })
}

const isFatal = (line: string) => line.startsWith('{"level":60')
const isForeign = (line: string) => line !== '' && !line.startsWith('{"level":')
