/**
 * Replays each scenario file, and compares what the replicas do with the output in the file. The scenarios in
 * core/ must also pass with the extensions left out.
 */
import { describe, expect, test } from 'vitest'
import type { ReplicaOptions } from '../../chain/extensions/create-replica.ts'
import { PLAIN_CRAQ_HOOKS } from '../../chain/extensions/plain-hooks.ts'
import { type ChainLimits, CORE_LIMITS } from '../../chain/limits.ts'
import { newReplicaState, type ReplicaExtensionState } from '../../chain/state.ts'
import { step } from '../../chain/step.ts'
import { InvariantViolation } from '../../protocol/invariants.ts'
import type { ProtocolCore } from '../support/bare-replica.ts'
import { replayScenario, scenarioFiles } from '../support/scenario-file.ts'
import { ScenarioWorld } from '../support/scenario-world.ts'

const CORE = scenarioFiles('test/chain/scenarios/core')
const EXTENSIONS = scenarioFiles('test/chain/scenarios/extensions')

test('both folders hold scenarios', () => {
  expect(CORE).not.toEqual([])
  expect(EXTENSIONS).not.toEqual([])
})

// `REWRITE=1 npx vitest run test/chain/scenarios.test.ts` writes the current behaviour into the scenario
// files. Review the diff like code.
for (const file of [...CORE, ...EXTENSIONS]) {
  test(file.title, () => {
    const actual = replayScenario(file, new ScenarioWorld())
    if (process.env['REWRITE'] === '1') file.write(actual)
    else expect(actual).toBe(file.text)
  })
}

/** Makes a replica without the extensions' state and limits, so that the core cannot rely on them. */
function plainCore(options: ReplicaOptions): ProtocolCore {
  const limits = { ...CORE_LIMITS, ...options.limits } as ChainLimits
  const extensions = { hooks: PLAIN_CRAQ_HOOKS } as ReplicaExtensionState
  const replica = newReplicaState({ ...options, limits }, extensions)
  return { replica, step: (event, out) => step(replica, event, out) }
}

describe('without extensions, the core is CRAQ', () => {
  for (const file of CORE) {
    test(file.title, () => {
      expect(replayScenario(file, new ScenarioWorld({ core: plainCore }))).toBe(file.text)
    })
  }

  test('no scenario in extensions/ passes, because such a scenario would belong in core/', () => {
    const passing = EXTENSIONS.filter((file) => {
      try {
        return replayScenario(file, new ScenarioWorld({ core: plainCore })) === file.text
      } catch (error) {
        if (error instanceof InvariantViolation) return false
        throw error
      }
    })
    expect(passing.map(({ title }) => title)).toEqual([])
  })
})
