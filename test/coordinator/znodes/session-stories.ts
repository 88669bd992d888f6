/** Scripted scenarios that random runs would rarely produce. apply.test.ts and the mutants run them. */
import assert from 'node:assert/strict'
import { ZK_ERRORS } from '../../../protocol/zookeeper/errors.ts'
import { openTree } from './tree-driver.ts'

export const SESSION_STORIES = {
  async 'a connection that lost the session never gets it back by a late copy of its resume'() {
    const { driver, session } = openTree()
    const resumes = (owner: { member: number; connection: number }) => {
      const { err, opened } = driver.move(session, owner)
      if (err !== 0) assert.equal(err, ZK_ERRORS.SessionMoved)
      assert.equal(opened, err === 0 ? session : 0n)
      return err === 0
    }
    // The session was opened on connection 1 of member 1.
    assert.ok(resumes({ member: 1, connection: 2 }))
    assert.ok(resumes({ member: 2, connection: 1 }))

    for (const connection of [1, 2])
      assert.ok(!resumes({ member: 1, connection }), 'an old connection must not get the session back')

    assert.ok(resumes({ member: 2, connection: 1 }), 'the current connection may repeat its resume')
    assert.ok(resumes({ member: 1, connection: 3 }), 'a newer connection may resume')
  },
} as const
