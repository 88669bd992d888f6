import { expect, test } from 'vitest'
import { replayScenario, scenarioFiles } from '../support/scenario-file.ts'
import { ScenarioWorld } from '../support/scenario-world.ts'

// `REWRITE=1 npx vitest run test/chain/scenarios.test.ts` writes the current behaviour into the scenario
// files. Review the diff like code.
for (const file of scenarioFiles('test/chain/scenarios')) {
  test(file.title, () => {
    const actual = replayScenario(file, new ScenarioWorld())
    if (process.env['REWRITE'] === '1') file.write(actual)
    else expect(actual).toBe(file.text)
  })
}
