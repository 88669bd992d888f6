import { command } from '../command.ts'
import { cancelCommand } from './slots/cancel.ts'
import { listCommand } from './slots/list.ts'
import { moveCommand } from './slots/move.ts'

export const slotsCommand = command({
  command: 'slots',
  describe: 'See which chain has which slots; move slots between chains while the cluster serves',
  commands: [listCommand, moveCommand, cancelCommand],
  examples: {
    '$0 slots list': 'slots and keys of every chain',
    '$0 slots move 0-4095 --to c3': 'a quarter of all keys',
    '$0 slots cancel': 'take the move back',
  },
})
