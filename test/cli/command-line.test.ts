import { afterEach, expect, test, vi } from 'vitest'
import { defineCommand } from '../../cli/command.ts'
import { runCommandLine } from '../../cli/command-line.ts'
import { stringOption } from '../../cli/options/option-kinds.ts'

afterEach(() => vi.restoreAllMocks())

const failing = defineCommand({
  command: 'get',
  describe: 'Always fails',
  options: { timeout: stringOption('How long to wait') },
  handler: () => Promise.reject(new Error('no reply')),
})

test.each([
  { line: 'get --timeout', status: 2, message: 'Not enough arguments following: timeout' },
  { line: 'get --timeout 1s', status: 1, message: 'no reply' },
])('`$line` ends with status $status', async ({ line, status, message }) => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  vi.spyOn(process, 'umask').mockReturnValue(0)
  vi.spyOn(process, 'exit').mockImplementation((code) => {
    throw new Error(`exit ${code}`)
  })
  await expect(runCommandLine(line.split(' '), [failing])).rejects.toThrow(`exit ${status}`)
  expect(write.mock.lastCall?.[0]).toContain(message)
})
