import { expect, test } from 'vitest'
import { replayScenario } from '../../../support/scenario-file.ts'
import { ScenarioWorld } from '../../../support/scenario-world.ts'
import { primaryBackup, SCENARIOS } from './stories.ts'

// With REWRITE=1, this test writes the current behaviour into the scenario files. Review the diff like code.
for (const file of SCENARIOS) {
  test(file.title, () => {
    const actual = replayScenario(file, new ScenarioWorld(primaryBackup({ localReads: true })))
    if (process.env['REWRITE'] === '1') file.write(actual)
    else expect(actual).toBe(file.text)
  })
}
