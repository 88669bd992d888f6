import { defineCommand } from '../command.ts'
import { cancelSlotMoveCommand } from './slots/cancel.ts'
import { listSlotsCommand } from './slots/list.ts'
import { moveSlotsCommand } from './slots/move.ts'

export const slotsCommand = defineCommand({
  command: 'slots',
  describe: 'See which chain has which slots; move slots between chains while the cluster serves',
  commands: [listSlotsCommand, moveSlotsCommand, cancelSlotMoveCommand],
  examples: {
    '$0 slots list': 'slots and keys of every chain',
    '$0 slots move 0-4095 --to c3': 'a quarter of all keys',
    '$0 slots cancel': 'cancels the move',
  },
})
