import { Writable } from 'node:stream'
import { setImmediate } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { BufferedLineWriter } from '../../cli/output/print.ts'

test('a writer waits for a slow reader even if its lines arrive one by one', async () => {
  const received: string[] = []
  const unfinishedWrites: (() => void)[] = []
  const slowReader = new Writable({
    highWaterMark: 1,
    write(chunk: Buffer, _encoding, done) {
      received.push(chunk.toString())
      unfinishedWrites.push(done)
    },
  })
  const writer = new BufferedLineWriter(slowReader)
  await writer.writeLine('first')
  await setImmediate() // the first line now fills the stream

  const second = writer.writeLine('second').then(() => 'written')
  expect(await Promise.race([second, setImmediate('waiting')])).toBe('waiting')

  while (unfinishedWrites.length > 0) unfinishedWrites.shift()?.()
  expect(await second).toBe('written')
  expect(received).toEqual(['first\n', 'second\n'])
})
