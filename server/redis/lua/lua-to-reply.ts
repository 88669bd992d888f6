/** Writes the value that a script has returned as its reply, with the rules of Redis 7. */
import { formatDouble } from '../resp/numbers.ts'
import { ReplyWriter } from '../resp/reply-writer.ts'
import { castToLong } from './integers.ts'
import { LUA_REGISTRY_INDEX, LUA_TYPE, type LuaVm } from './lua-vm.ts'
import { VERBATIM_FORMAT_BYTES } from './reply-to-lua.ts'

/** The field names with which a script selects the type of its reply, as in `return {ok = 'text'}`. */
const FIELDS = [
  'err',
  'ok',
  'double',
  'big_number',
  'verbatim_string',
  'map',
  'set',
  'format',
  'string',
] as const
type Field = (typeof FIELDS)[number]

/** The number of stack slots that one level of a nested reply needs. */
const STACK_SLOTS_PER_LEVEL = 5
/** The units of work for a value of the reply. */
const COST_OF_VALUE = 0.2

export class LuaToReplyConverter {
  readonly #lua: LuaVm
  readonly #thread: number
  /** The registry references of the field names. Pushing a stored name is faster than creating the string. */
  readonly #fieldNameReferences: Readonly<Record<Field, number>>
  /** The reply that is being written. `write` replaces this empty placeholder. */
  #reply = new ReplyWriter(0)
  /**
   * The protocol version that the script chose with `redis.setresp`. It determines how booleans are written.
   */
  #scriptProtocol: 2 | 3 = 2

  constructor(lua: LuaVm) {
    this.#lua = lua
    this.#thread = lua.main
    const names = FIELDS.map((name) => {
      lua.pushText(lua.main, name)
      return [name, lua.api.luaL_ref(lua.main, LUA_REGISTRY_INDEX)] as const
    })
    this.#fieldNameReferences = Object.fromEntries(names) as Record<Field, number>
  }

  /** Writes the value on top of the stack to `reply`, and removes it from the stack. */
  write(reply: ReplyWriter, scriptProtocol: 2 | 3): void {
    this.#reply = reply
    this.#scriptProtocol = scriptProtocol
    this.#writeValue()
  }

  /** Writes the value on top of the stack and removes it. */
  #writeValue(): void {
    const { api } = this.#lua
    const thread = this.#thread
    this.#lua.spend(COST_OF_VALUE)
    switch (api.lua_type(thread, -1)) {
      case LUA_TYPE.string:
        this.#writeBulk()
        break
      case LUA_TYPE.number:
        this.#reply.integer(toReplyInteger(api.lua_tonumber(thread, -1)))
        break
      case LUA_TYPE.boolean:
        this.#writeBoolean(api.lua_toboolean(thread, -1) === 1)
        break
      case LUA_TYPE.table:
        if (api.lua_checkstack(thread, STACK_SLOTS_PER_LEVEL) === 0)
          this.#reply.error('ERR reached lua stack limit')
        else this.#writeTable()
        break
      default:
        this.#reply.null()
    }
    this.#pop()
  }

  #writeBulk(): void {
    const address = this.#lua.stringAddress(this.#thread, -1)
    this.#lua.spendBytes(this.#lua.stringLength)
    this.#reply.bulk(this.#lua.buffer.subarray(address, address + this.#lua.stringLength))
  }

  #writeBoolean(value: boolean): void {
    if (this.#scriptProtocol === 3) this.#reply.boolean(value)
    else if (value) this.#reply.integer(1)
    else this.#reply.null()
  }

  /**
   * Looks up a field of the table on top of the stack.
   * @returns whether the field has this type. If so, its value stays on the stack.
   */
  #pushFieldOfType(field: Field, type: number): boolean {
    const { api } = this.#lua
    api.lua_rawgeti(this.#thread, LUA_REGISTRY_INDEX, this.#fieldNameReferences[field])
    api.lua_rawget(this.#thread, -2)
    if (api.lua_type(this.#thread, -1) === type) return true
    this.#pop()
    return false
  }

  #writeTable(): void {
    if (this.#tryWriteTyped()) this.#pop()
    else this.#writeArray()
  }

  /**
   * Writes a table that stands for a special reply type, such as `{ok = 'text'}` for a status. The value of
   * that field (`ok`) stays on the Lua stack.
   * @returns false if the table has no such field.
   */
  #tryWriteTyped(): boolean {
    const { api } = this.#lua
    const reply = this.#reply
    const text = () => this.#lua.messageText(this.#thread, -1)
    if (this.#pushFieldOfType('err', LUA_TYPE.string)) reply.error(text())
    else if (this.#pushFieldOfType('ok', LUA_TYPE.string)) reply.simple(text().replace(/[\r\n]/g, ' '))
    else if (this.#pushFieldOfType('double', LUA_TYPE.number))
      this.#writeScalar(',', formatDouble(api.lua_tonumber(this.#thread, -1)))
    else if (this.#pushFieldOfType('big_number', LUA_TYPE.string))
      this.#writeScalar('(', text().replace(/[\r\n]/g, ' '))
    else if (this.#pushFieldOfType('verbatim_string', LUA_TYPE.table)) return this.#tryWriteVerbatim()
    else if (this.#pushFieldOfType('map', LUA_TYPE.table)) this.#writePairs('map')
    else if (this.#pushFieldOfType('set', LUA_TYPE.table)) this.#writePairs('set')
    else return false
    return true
  }

  /** Writes a value that is a bulk string in RESP2, and in RESP3 one line that begins with `typeByte`. */
  #writeScalar(typeByte: string, text: string): void {
    if (this.#reply.protocol === 3) this.#reply.raw(Buffer.from(`${typeByte}${text}\r\n`, 'latin1'))
    else this.#reply.text(text)
  }

  /**
   * Writes the table `{format = …, string = …}` on top of the stack as a verbatim string.
   * @returns false if a field is missing. The table is then removed from the stack.
   */
  #tryWriteVerbatim(): boolean {
    if (!this.#pushFieldOfType('format', LUA_TYPE.string)) {
      this.#pop()
      return false
    }
    const format = this.#lua.text(this.#thread, -1)
    this.#pop()
    if (!this.#pushFieldOfType('string', LUA_TYPE.string)) {
      this.#pop()
      return false
    }
    const text = this.#lua.text(this.#thread, -1)
    this.#pop()
    if (this.#reply.protocol === 2) this.#reply.text(text)
    else {
      const content = `${format.slice(0, VERBATIM_FORMAT_BYTES).padEnd(VERBATIM_FORMAT_BYTES, ' ')}:${text}`
      this.#reply.raw(Buffer.from(`=${content.length}\r\n${content}\r\n`, 'latin1'))
    }
    return true
  }

  #pop(): void {
    this.#lua.api.lua_settop(this.#thread, -2)
  }

  /** Writes the table on top of the stack as a map, or its keys as a set. */
  #writePairs(type: 'map' | 'set'): void {
    const { api } = this.#lua
    const thread = this.#thread
    let count = 0
    api.lua_pushnil(thread)
    for (; api.lua_next(thread, -2) !== 0; count++) this.#pop()
    if (type === 'map') this.#reply.map(count)
    else this.#reply.set(count)
    api.lua_pushnil(thread)
    while (api.lua_next(thread, -2) !== 0) {
      api.lua_pushvalue(thread, -2)
      this.#writeValue()
      if (type === 'map') this.#writeValue()
      else this.#pop()
    }
  }

  /** Writes the elements of the table up to the first that is nil. */
  #writeArray(): void {
    const { api } = this.#lua
    const thread = this.#thread
    let count = 0
    for (;;) {
      api.lua_rawgeti(thread, -1, count + 1)
      const type = api.lua_type(thread, -1)
      this.#pop()
      if (type === LUA_TYPE.nil) break
      count++
    }
    this.#reply.array(count)
    for (let i = 1; i <= count; i++) {
      api.lua_rawgeti(thread, -1, i)
      this.#writeValue()
    }
  }
}

/** Drops the fraction, as Redis does. Only a number beyond the safe integers needs a bigint. */
function toReplyInteger(number: number): number | bigint {
  const whole = Math.trunc(number)
  return Number.isSafeInteger(whole) ? whole : castToLong(whole)
}
