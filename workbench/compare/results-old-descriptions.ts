/**
 * Results have only the settings that were given. This file makes those of versions 2 and 3 mean today what
 * they meant when they were measured.
 */
import type { ExperimentCaseSettings, ExperimentDescription } from './description/description.ts'
import { SWEEP_PARAMETER_NAMES } from './description/parameters.ts'
import { findPublishedWorkload, READ_PERCENT_MIN } from './description/published-workloads.ts'
import type { ExperimentResults } from './results.ts'

const DEFAULTS_OF_VERSION_2: ExperimentDescription = {
  protocols: ['craq', 'raft-lease', 'abd'],
  placement: 'given',
}

export function convertOldDescription(
  old: ExperimentDescription,
  version: number,
): Pick<ExperimentResults, 'description' | 'inputs'> {
  // Nothing was taken for grouped thousands: `12,500` was a list, and `12.000` was 12.
  const withLists = <Settings extends ExperimentCaseSettings>(settings: Settings): Settings => {
    const given = SWEEP_PARAMETER_NAMES.filter((name) => settings[name] !== undefined)
    const lists = given.map((name) => [name, `${settings[name]}`.replace(/\.000(?!\d)/g, '').split(',')])
    return { ...settings, ...Object.fromEntries(lists) }
  }
  // A published workload could have no reads at all.
  const withoutReads = <Settings extends ExperimentCaseSettings>(settings: Settings): Settings => {
    const { workload, reads } = { ...old, ...settings }
    const hadNone = workload !== undefined && findPublishedWorkload(workload).reads === READ_PERCENT_MIN
    return hadNone && reads === undefined ? { ...settings, reads: 0 } : settings
  }
  const cases = old.cases?.map((one) => withLists(withoutReads(one)))
  const description = withLists(cases === undefined ? withoutReads(old) : { ...old, cases })
  return {
    description: { ...(version === 2 && DEFAULTS_OF_VERSION_2), ...description },
    inputs: { addsRepeatedLinks: true },
  }
}
