// This is a module of its own, because in RedisStore the compiler would stop at the missing import of NIO.
#if !Operations
    #error("IsthmusRedis needs the trait Operations: remove `traits: []` from the dependency on Isthmus")
#endif
