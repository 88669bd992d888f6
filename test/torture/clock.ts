import { HistoryRecorder } from '../../workbench/sim/client/history-recorder.ts'

/** Returns the time with which operations and faults are recorded. */
export const timeUs = (): number => Math.round(performance.now() * 1000)

export const newHistory = (): HistoryRecorder =>
  new HistoryRecorder({
    get nowUs() {
      return timeUs()
    },
  })
