/** Creates primary/backup cores for tests, and turns the scenario files into stories for the mutants. */
import assert from 'node:assert/strict'
import type { ReplicaOptions } from '../../../../chain/extensions/create-replica.ts'
import { createPrimaryBackupState } from '../../../../workbench/protocols/primary-backup/state.ts'
import { step } from '../../../../workbench/protocols/primary-backup/step.ts'
import type { ProtocolCore } from '../../../support/bare-replica.ts'
import { replayScenario, scenarioFiles } from '../../../support/scenario-file.ts'
import { ScenarioWorld } from '../../../support/scenario-world.ts'

export const primaryBackup = ({ localReads }: { localReads: boolean }) => ({
  siblings: true,
  core: (options: ReplicaOptions): ProtocolCore => {
    const state = createPrimaryBackupState({ ...options, localReads })
    return { replica: state.replica, step: (event, out) => step(state, event, out) }
  },
})

export const SCENARIOS = scenarioFiles('test/workbench/protocols/primary-backup/scenarios')

const answersIn = (text: string) => text.split('\n').filter((line) => /^\S+ answers /.test(line))

/**
 * Each story replays one scenario, and fails only if the clients get different answers. Different messages
 * between the replicas would not show that a rule is needed.
 */
export const PRIMARY_BACKUP_STORIES = Object.fromEntries(
  SCENARIOS.map((file) => [
    file.title,
    async () => {
      const world = new ScenarioWorld(primaryBackup({ localReads: true }))
      const answers = answersIn(replayScenario(file, world)).join('; ')
      assert.ok(answers === answersIn(file.text).join('; '), `clients get other answers: ${answers}`)
    },
  ]),
)
