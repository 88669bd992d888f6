import { defineCommand } from '../command.ts'
import {
  addCoordinatorCommand,
  removeCoordinatorCommand,
  replaceCoordinatorCommand,
} from './coordinator/change.ts'
import { listCoordinatorsCommand } from './coordinator/list.ts'
import { recoverCoordinatorsCommand } from './coordinator/recover.ts'
import { runCoordinatorCommand } from './coordinator/run.ts'

export const coordinatorCommand = defineCommand({
  command: 'coordinator',
  describe: 'Run a member of the coordinator ensemble: Raft, znodes, ZooKeeper’s client protocol',
  commands: [
    runCoordinatorCommand,
    listCoordinatorsCommand,
    addCoordinatorCommand,
    removeCoordinatorCommand,
    replaceCoordinatorCommand,
    recoverCoordinatorsCommand,
  ],
  examples: {
    '$0 coordinator list': 'shows the members of the ensemble',
  },
})
