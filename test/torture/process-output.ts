import type { LocalCluster } from '../../launcher/local-cluster.ts'

/**
 * Finds process output that indicates a bug: a fatal log line (pino's level 60), or anything that is not a
 * log line, such as a stack trace. A report of damage is a bug, too, because no fault damages synced data.
 *
 * @param metFullDisks - processes whose disk was full. For them, library messages about the full disk and a
 * refused start are expected.
 */
export function findBugsInProcessOutput(cluster: LocalCluster, metFullDisks: ReadonlySet<string>): string[] {
  return cluster.processes.flatMap(({ name, output }) => {
    const isBad = metFullDisks.has(name) ? isFatal : (line: string) => isFatal(line) || isForeign(line)
    const bad = output.split('\n').find(isBad)
    return bad === undefined ? [] : [`${name} stumbled: ${bad.slice(0, 500)}`]
  })
}

const isFatal = (line: string) => line.startsWith('{"level":60') || line.includes('"event":"damaged"')
const isForeign = (line: string) => line !== '' && !line.startsWith('{"level":')
