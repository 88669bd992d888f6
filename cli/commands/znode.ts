import { defineCommand } from '../command.ts'
import { aclZnodeCommand, createZnodeCommand, deleteZnodeCommand, setZnodeCommand } from './znode/change.ts'
import { getZnodeCommand, lsZnodeCommand, statZnodeCommand } from './znode/read.ts'
import { treeZnodeCommand } from './znode/tree.ts'
import { watchZnodeCommand } from './znode/watch.ts'

export const znodeCommand = defineCommand({
  command: 'znode',
  describe: 'Look at and change znodes of the coordinators (ours, or Apache ZooKeeper)',
  commands: [
    lsZnodeCommand,
    treeZnodeCommand,
    getZnodeCommand,
    statZnodeCommand,
    watchZnodeCommand,
    createZnodeCommand,
    setZnodeCommand,
    deleteZnodeCommand,
    aclZnodeCommand,
  ],
  mayAnswerNo: true,
  examples: {
    '$0 znode tree /catenary': 'all that the cluster keeps there',
    '$0 znode get /catenary/chains/c0': 'the configuration of a chain',
  },
})
