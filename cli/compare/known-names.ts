/** `catenary compare --list`. */
import { CONTENDERS } from '../../workbench/compare/description/contenders.ts'
import {
  findPublishedWorkload,
  PUBLISHED_WORKLOAD_NAMES,
} from '../../workbench/compare/description/published-workloads.ts'
import { REGION_LOCATIONS, REGION_NAMES } from '../../workbench/compare/description/regions.ts'
import { printToStdout } from '../output/print.ts'
import { listBuiltInExperiments, readExperiment } from './experiment-files.ts'
import { formatCompactTable } from './terminal-report.ts'

/** Lists the protocols, experiments, workloads and regions that the flags accept. */
export function printKnownNames(): void {
  const contenders = CONTENDERS.map(({ name, title, kind, isLinearizable }) => [
    name,
    kind === 'peer' ? `${title} (must be installed)` : title,
    isLinearizable ? 'yes' : 'no',
  ])
  printToStdout(formatCompactTable(['--protocols', 'what it is', 'linearizable reads'], contenders))
  const experiments = listBuiltInExperiments().map((name) => {
    const { title = '', simulate: isSimulated } = readExperiment(name)
    return [name, title, isSimulated ? 'simulated' : 'measured']
  })
  printToStdout(formatCompactTable(['experiment', 'title', ''], experiments))
  const workloads = PUBLISHED_WORKLOAD_NAMES.map((name) => {
    const { rate, reads, values, skew } = findPublishedWorkload(name)
    return [name, ...[rate, reads, values, skew].map(String)]
  })
  printToStdout(formatCompactTable(['--workload', '--rate', '--reads', '--values', '--skew'], workloads))
  const regions = REGION_NAMES.map((name) => [name, REGION_LOCATIONS[name] ?? ''])
  printToStdout(formatCompactTable(['--regions', 'location'], regions))
}
